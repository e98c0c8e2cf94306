// The part of Reconciler that reports to the shard map.
#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "core/control/reconciler.h"
#include "core/kv/entries/internal.h"
#include "core/protocol/reply_reader.h"
#include "core/store/tuning.h"

namespace mneme::node {

namespace {

shard::Configuration shard_configuration(const raft::Configuration& raft) {
  shard::Configuration out;
  auto role = [&](ReplicaId id) {
    auto in = [&](const std::vector<ReplicaId>& ids) { return std::binary_search(ids.begin(), ids.end(), id); };
    if (in(raft.learners)) return shard::Role::kLearner;
    if (!raft.joint() || (in(raft.voters) && in(raft.outgoing))) return shard::Role::kVoter;
    return in(raft.voters) ? shard::Role::kIncoming : shard::Role::kOutgoing;
  };
  for (ReplicaId id : raft.members()) out.push_back({{id.node(), id.generation()}, role(id)});
  std::sort(out.begin(), out.end(),
            [](const shard::Member& a, const shard::Member& b) { return a.replica.node < b.replica.node; });
  return out;
}

// Decodes the map's answer to a command. An error becomes kRefused. Temporary errors become kUnavailable: the
// map is not founded yet, or a joining node's address belongs to a node that this node's map does not have yet.
Result<shard::Answer> answer_of(const shard::Command& command, std::string_view reply) {
  const auto parsed = protocol::parse_reply(reply);
  if (!parsed) return std::unexpected(parsed.error());
  if (parsed->kind == protocol::Reply::Kind::kError) {
    const size_t blank = parsed->text.find(' ');
    const bool too_early = parsed->text.starts_with("UNAVAILABLE ") ||
                           (parsed->text.starts_with("EXISTS ") && std::holds_alternative<shard::AddNode>(command));
    return fail(too_early ? ErrorCode::kUnavailable : ErrorCode::kRefused,
                parsed->text.substr(blank == std::string::npos ? 0 : blank + 1));
  }
  return kv::decode_answer(parsed->text);
}

bool differs(uint64_t a, uint64_t b, uint64_t least) {
  const uint64_t difference = a > b ? a - b : b - a;
  return difference > least && difference > std::max(a, b) / 8;
}

}  // namespace

std::optional<shard::Report> Reconciler::report_of(const replica::Replica& replica) {
  const kv::StateMachine& machine = replica.machine();
  const raft::Raft& raft = replica.raft();
  // Only a configuration that is committed and applied is reported.
  if (raft.memberships().index() > machine.applied() || !machine.shard().begun()) return std::nullopt;
  Told& told = told_[replica.group()];
  if (told.term != raft.status().term) told = {.term = raft.status().term};
  // Entries from before this leadership, or from before a split, are no load of the shard as it is now.
  if (std::exchange(told.slots_epoch, machine.shard().slots_epoch) != machine.shard().slots_epoch) {
    told.applied = replica.applied_entries();
    told.measured_at = env_.clock.now();
    told.writes_per_second = 0;
  }
  const Duration since = env_.clock.now() - told.measured_at;
  if (since >= env_.tuning.size_interval) {
    const uint64_t entries = replica.applied_entries() - std::min(told.applied, replica.applied_entries());
    told.writes_per_second = entries * 1000 / static_cast<uint64_t>(since / 1ms);
    told.applied = replica.applied_entries();
    told.measured_at = env_.clock.now();
  }
  return shard::Report{.group = replica.group(),
                       .epoch = machine.shard().epoch,
                       .configuration = shard_configuration(raft.memberships().now()),
                       .next_generation = raft.memberships().now().generation + 1,
                       .slots = machine.shard().slots,
                       .term = raft.status().term,
                       .leader = identity_.node,
                       .number = told.number + 1,
                       .bytes = machine.bytes_used(),
                       .writes_per_second = told.writes_per_second};
}

bool Reconciler::worth_telling(const shard::Report& report, const shard::Shard& shard, const Told& told) const {
  const shard::Report& known = shard.last_report;
  const Duration since = env_.clock.now() - told.at;
  if (report.epoch != known.epoch || report.term != known.term || report.leader != known.leader)
    return told.number == 0 || since >= env_.tuning.report_repeat;
  const shard::Report& newest = told.confirmed.number > known.number ? told.confirmed : known;
  const uint64_t noticeable_bytes = std::min(env_.tuning.noticeable_bytes, config_.split_bytes / 8);
  const bool unconfirmed = told.number > newest.number;  // the map may or may not have the last report
  return since >= env_.tuning.size_interval && (unconfirmed || differs(report.bytes, newest.bytes, noticeable_bytes) ||
                                                differs(report.writes_per_second, newest.writes_per_second, 100));
}

// True if the group is quiescent, the map shows its present state, and its load need not be measured yet. Nearly all of
// the thousands of groups on a node are in this state nearly always, so this check must be cheap.
bool Reconciler::has_no_news(const replica::Replica& replica, const shard::Shard& shard) const {
  const raft::Raft& raft = replica.raft();
  if (!raft.status().quiescent || shard.pending()) return false;
  const shard::Report& known = shard.last_report;
  if (known.epoch != replica.machine().shard().epoch || known.term != raft.status().term ||
      known.leader != identity_.node)
    return false;
  const auto told = told_.find(replica.group());
  return told != told_.end() && told->second.term == raft.status().term &&
         env_.clock.now() < told->second.measured_at + env_.tuning.size_interval;
}

void Reconciler::add_news(replica::Replica& replica, const shard::Shard& shard, std::vector<shard::Command>& news) {
  if (has_no_news(replica, shard)) return;
  auto report = report_of(replica);
  if (!report) return;
  Told& told = told_[replica.group()];
  auto say = [&](shard::Command command) {
    ++told.number;
    told.at = env_.clock.now();
    news.push_back(std::move(command));
  };
  const shard::Operation* operation = shard.pending();
  if (operation && shows_step(shard, *report)) {
    // Wait until the learner has caught up. If its node is lost or draining, do not wait: the operation advances to the
    // next step, which is not made, and at which the operation can be given up.
    const shard::Node* target = map_.map().node(operation->target.node);
    if (operation->step == shard::Step::kAddLearner && !is_ready(replica, operation->target) &&
        liveness_.silent_for(operation->target.node) < config_.lost_after && target &&
        target->state != shard::NodeState::kDraining)
      return;
    return say(shard::AdvanceOperation{operation->id, operation->step, std::move(*report)});
  }
  // The shard is beyond the operation's epoch and the step was not made, so it never will be.
  if (operation && report->epoch > operation->epoch && !shard::is_joint(report->configuration) &&
      !replica.proposer().has_change_pending())
    return say(shard::AbandonOperation{operation->id, operation->step, std::move(*report)});
  if (worth_telling(*report, shard, told)) say(std::move(*report));
}

std::vector<shard::Command> Reconciler::news(bool& busy) {
  std::vector<shard::Command> news;
  const auto map = map_.shared();
  if (const shard::Node* own = map->node(identity_.node); own && own->state == shard::NodeState::kJoining)
    news.push_back(shard::NodeUp{identity_.node, identity_.incarnation});
  for (const auto& [group, replica] : replicas_.all()) {
    if (news.size() >= env_.tuning.map_commands) break;
    if (replica->raft().status().role != raft::Role::kLeader) continue;
    const shard::Shard* shard = map->shard(group);
    busy |= !shard || is_busy(*replica, *shard);
    if (shard && replica->leads()) add_news(*replica, *shard, news);
  }
  busy |= !news.empty();
  return news;
}

Result<void> Reconciler::keep_telling() {
  for (;;) {
    const uint64_t version = map_.version();
    bool busy = false;
    if (const auto news = this->news(busy); !news.empty()) tell_and_log(news, 2 * config_.election_timeout);
    wait(busy, version);
  }
}

void Reconciler::tell_and_log(const std::vector<shard::Command>& commands, Duration timeout) {
  auto told = tell(commands, env_.clock.now() + timeout);
  if (!told)
    env::log(env_.trace, env::Level::kDebug, "shard", "updating the shard map failed: {}", told.error().message);
  for (size_t i = 0; told && i < told->size(); ++i) {
    const auto* report = std::get_if<shard::Report>(&commands[i]);
    if (!(*told)[i])
      env::log(env_.trace, env::Level::kDebug, "shard", "the shard map refused a command: {}",
               (*told)[i].error().message);
    else if (report)
      told_[report->group].confirmed = *report;
  }
}

Result<std::vector<Result<shard::Answer>>> Reconciler::tell(const std::vector<shard::Command>& commands,
                                                            Instant deadline) {
  std::deque<replica::Request> requests;
  std::vector<replica::Request*> batch;
  for (const shard::Command& command : commands) batch.push_back(&requests.emplace_back(kv::map_command(command)));
  const replica::Outcome outcome = dispatcher_.execute(shard::kMetaGroup, batch, deadline);
  if (outcome == replica::Outcome::kNotDone)
    return fail(
        ErrorCode::kUnavailable,
        fmt::format("the leader of the shard map cannot be reached, and nothing was changed: {}", requests[0].text));
  if (outcome != replica::Outcome::kDone)
    return fail(ErrorCode::kTimeout,
                fmt::format("it is unknown whether the shard map was changed: {}", requests[0].text));
  std::vector<Result<shard::Answer>> answers;
  for (size_t i = 0; i < commands.size(); ++i) answers.push_back(answer_of(commands[i], requests[i].text));
  return answers;
}

}  // namespace mneme::node
