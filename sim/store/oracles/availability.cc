// Judges whether the cluster serves while a lasting fault makes one node sick, or breaks one link
// (sim/faults/lasting.cc; property "availability"). A dead node would not stop the cluster, so a sick one must not
// either.
//
// The oracle judges while no other fault lasts, all nodes run, and each group has a majority without either node that
// the fault concerns. It writes and reads a key of each shard through each node, again and again. With T for the
// election timeout:
//
//   healthy node  Serves each shard, a write and a read within T each, at least once in every 8 T. Is ready at least
//                 once in every 8 T. Both ends of a broken link are healthy. Follows no leader that has been silent for
//                 more than 2 T and a heartbeat interval, also in a quiescent group.
//   sick node     Does not end. Is not ready all the time if it does not serve a shard at all. When a call to its disk
//                 has hung for 6 T, it is not ready, leads no group, and the queue of its log has stopped growing.
//                 If it is clearly slow, or its disk is full, it leads no shard after 8 T. Once it knows that it
//                 cannot store entries, no write waits for more than T at a replica that does not lead. Without
//                 leases, it leads no group 3 T after all others have heard that it is starved. When its
//                 applying has lagged for 2 T, it offers the group to a voter that is fit.

#include "sim/faults/words.h"
#include "sim/store/clients/resp_connection.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

constexpr int kServedTimeouts = 8;
constexpr int kHungTimeouts = 6;
constexpr int kStarvedTimeouts = 3;
constexpr size_t kVoteBytes = 16 * limits::kKiB;  // Votes and checkpoints may lengthen a congested queue by this much.

// True if the fault is so bad that the node must notice it, although its disk answers.
bool is_evident(const LastingFault& fault, Machine& machine, const node::Config& config) {
  const DiskFailures& disk = machine.disk().failures;
  if (disk.space == 0) return true;
  if (machine.options().disk_blocks) return false;
  const Duration timeout = config.election_timeout;
  // A longer period makes the node silent, so Raft itself replaces it.
  for (const FaultParameter& parameter : parameters_of(fault))
    if (const Duration period(parameter.value); parameter.name == "period")
      return period >= timeout / 4 + config.heartbeat_interval * 3 / 2 && period < timeout * 9 / 10;
  return Duration(machine.options().disk.sync_ns * disk.slowness) >= timeout / 3;
}

class KvAvailability final : public RunPart {
 public:
  explicit KvAvailability(KvFaults& faults) : RunPart(faults.cluster()), faults_(faults) {}
  void begin() override {
    start("visitor", [this](Env& env) { return run(env); });
  }

  void sample() override {
    const LastingFault* fault = faults_.lasting_fault();
    if (faults_.others_over_at() > episode_.begun) episode_ = {};  // a fault may begin and end between two samples
    if (fault && !can_judge(*fault)) fault = nullptr;
    if (episode_.fault != fault) episode_ = {fault, world_.now(), fault ? world_.machine(fault->server).boots() : 0};
    for (uint32_t n = 1; n <= nodes_.size() && fault; ++n)
      if (const Violation wrong = nodes_.is_off(n) ? Violation() : is_sick(n) ? judge_sick(n) : judge_healthy(n))
        report("availability", "n{} {}, while {}", n, *wrong, fault->text());
  }

 private:
  Result<void> run(Env& env) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      for (std::set<GroupId> visited;; sleep_for(env, Duration(election_timeout_))) {
        for (const auto& entry : map_.shards()) {
          const GroupId group = entry.first;
          if (group == shard::kMetaGroup || !visited.insert(group).second) continue;
          for (uint32_t n = 1; n <= nodes_.size(); ++n)
            scope.spawn("visits", [this, &env, n, group] { keep_visiting(env, n, group); });
        }
      }
    });
  }

  // What was seen since the oracle began to judge the present fault.
  struct Episode {
    const LastingFault* fault = nullptr;
    WorldTime begun = 0;
    uint64_t boots = 0;                                        // The boot count of the sick machine.
    bool has_started = false;                                  // its node has opened its data in that boot
    std::map<std::pair<uint32_t, GroupId>, WorldTime> served;  // when each machine last served each shard
    std::map<std::pair<uint32_t, GroupId>, std::string> failure;
    std::map<std::pair<std::string_view, uint32_t>, WorldTime> absent_at;  // see lasted()
    std::optional<size_t> full_queue;        // bytes in the sick node's queue when it was first seen congested
    std::map<GroupId, LogIndex> last_entry;  // The last entries of the sick node's replicas at that time.
    uint64_t durable_frames = 0;             // The durable frames of the sick node's log.
    std::map<GroupId, std::pair<Term, WorldTime>> leading;  // see judge_behind()
  };

  bool is_sick(uint32_t machine) const { return machine == episode_.fault->server && episode_.fault->peer == 0; }

  // For how long in this episode all samples have found the machine in that state.
  WorldTime lasted(std::string_view state, uint32_t machine, bool is_in_state) {
    WorldTime& absent_at = episode_.absent_at.try_emplace({state, machine}, episode_.begun).first->second;
    if (!is_in_state) absent_at = world_.now();
    return world_.now() - absent_at;
  }

  // A process that is blocked does not answer a probe.
  bool is_ready(uint32_t machine) const {
    const node::Server* server = cluster_.service(machine);
    return server && !server->monitoring.health.not_ready_reason() &&
           world_.machine(machine).cpu().held_until() <= world_.now();
  }

  bool can_judge(const LastingFault& fault) const {
    if (world_.now() <= std::max(faults_.holds_over_at(), faults_.others_over_at()) || !map_.cluster()) return false;
    if (const Machine* idle = world_.find_machine("idle"); idle && idle->running()) return false;  // takes all places
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      const bool was_seen = n == fault.server && episode_.fault == &fault;
      if (!nodes_.is_off(n) && ((!cluster_.is_serving(n) && !was_seen) || damage_.is_damaged(n))) return false;
    }
    return std::ranges::all_of(replicas_.groups(), [&](GroupId group) {
      return std::ranges::all_of(std::array{fault.server, fault.peer}, [&](uint32_t without) {
        return shape_.has_majority(group, [&](ReplicaId voter) {
          const uint32_t n = nodes_.machine_of(voter.node());
          return n != 0 && n != without;
        });
      });
    });
  }

  void keep_visiting(Env& env, uint32_t machine, GroupId group) {
    for (; !map_.is_retired(group); sleep_for(env, Duration(election_timeout_ / 2))) {
      if (!episode_.fault) continue;
      const std::string key = key_in(map_.shard(group)->slots, "available");
      const Result<void> visited = key.empty() ? Result<void>() : visit(env, machine, key);
      if (visited)
        episode_.served[{machine, group}] = world_.now();
      else
        episode_.failure[{machine, group}] = visited.error().message;
    }
  }

  // The key expires, because the audit counts on knowing all keys.
  Result<void> visit(Env& env, uint32_t machine, const std::string& key) const {
    const Duration timeout(election_timeout_ + (is_sick(machine) ? request_timeout_ : 0));
    RespConnection connection = TRY(RespConnection::open(env, nodes_.address(machine), timeout));
    for (const Words& command : {Words{"SET", key, "1", "PX", "1000"}, Words{"GET", key}}) {
      const Result<std::string> reply = connection.ask(command);
      if (!reply) return fail(reply.error().code, fmt::format("{}: {}", command[0], reply.error().message));
      if (reply->starts_with('-'))
        return fail(ErrorCode::kRefused, fmt::format("{}: {}", command[0], shown_reply(*reply)));
    }
    return {};
  }

  // Describes a shard that the machine has not served for so long.
  Violation unserved(uint32_t machine, WorldTime within) const {
    for (const auto& [place, failure] : episode_.failure) {
      const auto served = episode_.served.find(place);
      const WorldTime since = served == episode_.served.end() ? episode_.begun : served->second;
      if (place.first == machine && world_.now() - since > within)
        return fmt::format("has not served shard {} for {} ({})", place.second, format_seconds(within), failure);
    }
    return {};
  }

  Violation judge_healthy(uint32_t machine) {
    const WorldTime within = kServedTimeouts * election_timeout_;
    if (auto wrong = unserved(machine, within)) return wrong;
    const node::Server* server = cluster_.service(machine);
    if (!server) return {};
    if (auto wrong = judge_leaders_of(*server)) return wrong;
    if (!server->local.config.monitored) return {};
    const std::optional<std::string> not_ready_reason = server->monitoring.health.not_ready_reason();
    if (lasted("not ready", machine, not_ready_reason.has_value()) <= within) return {};
    return fmt::format("has not been ready for {} ({})", format_seconds(within), *not_ready_reason);
  }

  Violation judge_sick(uint32_t machine) {
    // This fault also takes the room that the reserve frees, so a start may fail. The next one is judged anew.
    // drills/space_drill.cc judges starts that have a reserve.
    if (!episode_.has_started && world_.machine(machine).disk().failures.space == 0) {
      episode_.boots = world_.machine(machine).boots();
      if (!cluster_.is_serving(machine)) return {};
    }
    if (!cluster_.is_serving(machine) || world_.machine(machine).boots() != episode_.boots)
      return fmt::format("has ended ({})", cluster_.state(machine));
    if (const node::Server* server = cluster_.service(machine); server && server->local.ready)
      episode_.has_started = true;
    if (lasted("stuck write", machine, has_stuck_write(machine)) > election_timeout_)
      return "lets a write wait at a replica that cannot apply it";
    const WorldTime within = kServedTimeouts * election_timeout_ + request_timeout_;
    if (lasted("ready", machine, is_ready(machine)) > within)
      if (const auto wrong = unserved(machine, within)) return "is ready, but " + *wrong;
    if (world_.now() - episode_.begun > kServedTimeouts * election_timeout_ &&
        is_evident(*episode_.fault, world_.machine(machine), cluster_.config(machine)))
      for (const GroupId group : replicas_.groups())
        if (group != shard::kMetaGroup && nodes_.leader_of(group) == machine)
          return fmt::format("leads shard {} after {}", group, format_seconds(world_.now() - episode_.begun));
    if (auto wrong = judge_starved(machine)) return wrong;
    if (auto wrong = judge_behind(machine)) return wrong;
    return judge_hung(machine);
  }

  Violation judge_leaders_of(const node::Server& server) const {
    const Duration max_silence =
        (has_late_timers_ ? 3 : 2) * server.local.config.election_timeout + server.local.config.heartbeat_interval;
    const NodeId sick = nodes_.id(episode_.fault->server);
    if (episode_.fault->peer != 0 || Duration(world_.now() - episode_.begun) <= max_silence ||
        server.local.peers.liveness.silent_for(sick) <= max_silence)
      return {};
    for (const auto& [group, replica] : server.local.replicas.all()) {
      const raft::Status& status = replica->raft().status();
      const bool may_stand =
          replica->raft().memberships().now().votes(status.id) && !status.reluctant && !status.suspect;
      if (may_stand && status.leader.node() == sick)
        return fmt::format("still follows a leader of group {} that has been silent for {}", group,
                           format_seconds(max_silence.count()));
    }
    return {};
  }

  bool has_stuck_write(uint32_t machine) const {
    const node::Server* server = cluster_.service(machine);
    if (!server || !server->local.peers.sickness.own().is_disabled() || world_.machine(machine).options().disk_blocks)
      return false;
    return std::ranges::any_of(replicas_of(machine), [](const auto& replica) {
      return replica->raft().status().role != raft::Role::kLeader && replica->proposer().has_proposals();
    });
  }

  // A leader that has just tried a transfer, or has just been elected, may wait before it tries one.
  Violation judge_behind(uint32_t machine) {
    constexpr int kPauseTimeouts = 4;
    const node::Server* server = node_on(machine);
    if (!server || world_.machine(machine).options().disk_blocks) return {};
    for (const auto& [group, replica] : server->local.replicas.all()) {
      const raft::Raft& raft = replica->raft();
      auto is_fit = [&](ReplicaId voter) {
        const node::Symptoms symptoms = server->local.peers.liveness.symptoms_of(voter.node());
        return symptoms.severity() == 0 && !symptoms.lagging && server->local.peers.sickness.reaches(voter.node()) &&
               raft.can_take_over(voter, cluster_.tuning().caught_up_entries);
      };
      auto& [term, excused_until] = episode_.leading[group];
      if (term != raft.status().term || raft.status().transfer.to)
        excused_until = world_.now() + kPauseTimeouts * election_timeout_;
      term = raft.status().term;
      if (raft.status().role != raft::Role::kLeader || !replica->backlog().is_behind() ||
          !server->local.peers.sickness.own().lagging || world_.machine(machine).cpu().held_until() > world_.now() ||
          std::ranges::none_of(raft.memberships().now().voters, is_fit))
        excused_until = std::max(excused_until, world_.now());
      if (world_.now() > excused_until + election_timeout_)
        return fmt::format("keeps group {}, although it is behind in applying and another voter is not", group);
    }
    return {};
  }

  // A lease binds the followers for as long as heartbeats come, and BUGGIFY delays their elections.
  Violation judge_starved(uint32_t machine) {
    bool is_known = !has_late_timers_ && options_[KvOption::leases] == 0;
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (const node::Server* other = cluster_.service(n); other && n != machine)
        is_known &= other->local.peers.liveness.symptoms_of(nodes_.id(machine)).starved &&
                    other->local.peers.sickness.own().severity() == 0;
    const WorldTime within = kStarvedTimeouts * election_timeout_;
    if (lasted("known as starved", machine, is_known) <= within) return {};
    for (const GroupId group : replicas_.groups())
      if (nodes_.leader_of(group) == machine)
        return fmt::format("leads group {}, {} after it has told all that it is starved", group,
                           format_seconds(within));
    return {};
  }

  Violation judge_hung(uint32_t machine) {
    Machine& sick = world_.machine(machine);
    const WorldTime within = kHungTimeouts * election_timeout_;
    if (!sick.process() || sick.options().disk_blocks || world_.now() - episode_.begun < within ||
        sick.process()->disk->longest_pending() < within)
      return {};
    const std::string hangs = fmt::format("although its disk has not answered for {}", format_seconds(within));
    if (is_ready(machine)) return "is ready, " + hangs;
    for (const auto& replica : replicas_of(machine)) {
      if (replica->raft().status().role == raft::Role::kLeader)
        return fmt::format("leads group {}, {}", replica->group(), hangs);
      const size_t queued = replica->log_writer().waiting_bytes();
      // While only reads hang, the log goes on, and its queue is full for moments.
      if (const uint64_t frame = replica->log_writer().durable_frames(); frame != episode_.durable_frames) {
        episode_.durable_frames = frame;
        episode_.full_queue.reset();
        episode_.last_entry.clear();
      }
      if (!episode_.full_queue && queued > cluster_.tuning().group_commit_bytes) episode_.full_queue = queued;
      if (episode_.full_queue && queued > *episode_.full_queue + kVoteBytes)
        return fmt::format("lets the queue of its log grow from {} to {} bytes, {}", *episode_.full_queue, queued,
                           hangs);
      if (!episode_.full_queue) continue;
      const LogIndex last = replica->raft().log().last();
      if (last > episode_.last_entry.try_emplace(replica->group(), last).first->second)
        return fmt::format("goes on taking entries of group {}, {}", replica->group(), hangs);
    }
    return {};
  }

  const KvFaults& faults_;
  const WorldTime election_timeout_ = time_of(KvOption::election_timeout);
  const WorldTime request_timeout_ = time_of(KvOption::request_timeout);
  const bool has_late_timers_ = options_["rarely"] != 0;  // BUGGIFY may delay timers.
  Episode episode_;                                       // Has no fault while the oracle does not judge.
};

}  // namespace

PartPtr make_availability(KvFaults& faults) { return std::make_unique<KvAvailability>(faults); }

}  // namespace mneme::sim
