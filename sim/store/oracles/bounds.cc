// Checks that the resources of each node stay within their bounds at all times: unproven connections, forwarded
// requests, open files, fibers and uncommitted bytes (property "resources"), and those of growth.h. No process may
// leave a file or a connection open (property "leak").
#include "sim/store/model/seal.h"
#include "sim/store/oracles/growth.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class KvBounds final : public RunPart {
 public:
  KvBounds(KvCluster& cluster, KvOracle& oracle, uint64_t largest_value)
      : RunPart(cluster), growth_(options_, largest_value) {
    oracle.after_step.emplace_back([this] {
      if (world_.now() >= due_) look();
    });
  }

  void applied(GroupId group, const raft::Entry& entry) override {
    growth_.applied(group, entry);
    count_repetition(group, entry);
  }

  // In a large cluster a node closes unused connections itself, and replies still arrive then.
  void sample() override {
    if (!cluster_.white_box || !cluster_.clients_work || !cluster_.is_fully_connected()) return;
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (const auto usage = cluster_.usage(n))
        note(first_beyond(n, "", {{"forwarded requests that wait for a lost connection", usage->forwards_stranded}}));
  }

  void after_audit() override {
    if (cluster_.white_box) look();
  }

  void end() override {
    for (uint32_t m = 1; m <= world_.machine_count(); ++m) {
      const Machine& one = world_.machine(m);
      if (one.refused_files() > 0) report("descriptors", "{} had no descriptor left for a file", one.name());
      if (one.leaked_files() > 0) report("leak", "{} left {} files open", one.name(), one.leaked_files());
      if (size_t open = world_.network().open_streams(m))
        report("leak", "{} left {} connections open", one.name(), open);
      if (size_t open = world_.network().open_listeners(m))
        report("leak", "{} left {} listeners open", one.name(), open);
    }
  }

 private:
  // The last entries of a group that have the same internal command.
  struct Repetition {
    LogIndex index;
    uint64_t hash = 0;
    WorldTime since = 0;
    int count = 0;
  };

  // A node that repeats a refused command without a pause floods the log, although no client gets a wrong reply.
  void count_repetition(GroupId group, const raft::Entry& entry) {
    constexpr int kMaxInSecond = 200;
    Repetition& last = repetitions_[group];
    if (entry.index <= last.index) return;
    last.index = entry.index;
    const std::vector<Seal::Command> commands = commands_of(entry);
    if (commands.size() != 1 || !commands[0][0].starts_with("mneme.")) return;
    uint64_t hash = 0;
    for (const std::string_view word : commands[0]) hash = xxh3(word, hash);
    if (hash != last.hash || world_.now() > last.since + 1000 * kMillisecond) last = {entry.index, hash, world_.now()};
    if (++last.count > kMaxInSecond)
      report("resources", "group {} gets the same {} over {} times in a second", group, commands[0][0], kMaxInSecond);
  }

  size_t commits_of(uint32_t machine) const {
    const node::Server* server = cluster_.service(machine);
    return server == nullptr ? 0 : 1 + server->router.coordinator().open_attempts() + server->resolver.tasks();
  }

  void note(const std::optional<Finding>& finding) const {
    if (finding) cluster_.found(*finding);
  }

  void look() {
    due_ = world_.now() + 100 * kMillisecond;
    if (const Violation alarm = damage_.false_alarm()) report("false alarm", "{}", *alarm);
    const std::vector<GroupId> groups = shape_.all_groups();
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      const DiskState& disk = world_.machine(n).disk();
      note(growth_.check_log(n, disk.contents("wal").bytes));
      note(growth_.check_errors(n, disk.errors(), world_.now()));
      // A crash ends the connections at once, and the fibers a moment later.
      if (const auto usage = cluster_.usage(n); usage && !world_.machine(n).unwinding())
        check_usage(n, *usage, groups.size());
      const bool is_held =
          disk.failures.hang == DiskFailures::Hang::kReads ||  // a flush reads its files back
          std::ranges::any_of(cluster_.held_checkpointers, [&](const auto& held) { return held.second == n; });
      for (const GroupId group : groups) {
        // A power loss may bring removed files back. The replica removes them again before it hears of a leader.
        const raft::View* seen = nodes_.last_seen(n, group);
        const bool counts = seen && seen->leader;
        if (seen && is_held) growth_.checkpoint_is_held(n, group, seen->applied);
        note(growth_.check(n, group, counts ? disk.contents(fmt::format("group-{}", group)).files : 0, seen));
      }
    }
  }

  void check_usage(uint32_t n, const node::Usage& usage, size_t groups) const {
    constexpr size_t kPassingFiles = 4;  // open for a moment: the map, the identity, the file of peers, older segments
    const Tuning& tuning = cluster_.tuning();
    // A group may be writing a checkpoint, compaction writes one file, and so does each snapshot that is received.
    const size_t files = kOwnFiles + kPassingFiles + groups + 1 + tuning.snapshot_transfers + usage.sorted_descriptors;
    // A connection has a fiber that reads, one that writes, and one for each shard that its batch concerns. For each
    // peer there is a link, and each group may have a snapshot waiting for it.
    constexpr size_t kSettlingFibers = 2;  // tell the cluster of the node's password and settings, and then end
    // A node that shuts down closes all connections at once, and their fibers end only when they get their turn.
    const size_t fibers = own_fibers(cluster_.config(n)) + kSettlingFibers + world_.scheduler().ready_count() +
                          world_.network().open_streams(n) * (2 + groups) + nodes_.size() * (1 + groups) +
                          usage.forwards_served + usage.loaders + commits_of(n) * (1 + groups);
    note(first_beyond(
        n, "",
        {{"uncommitted bytes in one group", max_uncommitted(n), size_of(KvOption::uncommitted)},
         {"bytes of batches that will never be complete", abandoned_bytes(n)},
         {"connections without a proof", usage.unproven_peers, tuning.unproven_peers},
         {"forwarded requests in service", usage.forwards_served, tuning.forwards + tuning.forwards / 8 + 1},
         {"descriptors for reading sorted files", usage.sorted_descriptors, tuning.open_files},
         {"fibers that read sorted files", usage.loaders, 2 * tuning.loaders},
         {"open files", world_.machine(n).process()->disk->open_files(), files},
         {"fibers", world_.scheduler().fibers_of(n), fibers},
         {"applied versions of the shard map that it does not use", usage.unused_map_versions}}));
  }

  // A replica may keep parts of a batch only if the entry that it has applied last, or is applying, is such a part.
  size_t abandoned_bytes(uint32_t n) const {
    size_t bytes = 0;
    for (const auto& replica : replicas_of(n)) {
      const kv::StateMachine& state = replica->machine();
      const raft::EntryLog& log = replica->raft().log();
      const auto is_part = [&](LogIndex index) {
        if (index > log.last() || log.at(index).kind != raft::EntryKind::kData) return false;
        const auto batch = kv::BatchReader::open(*log.at(index).payload);
        return batch && !batch->part().empty();
      };
      if (state.staged_bytes() == 0 || state.applied() < log.first()) continue;
      if (!is_part(state.applied()) && !is_part(state.applied().next())) bytes += state.staged_bytes();
    }
    return bytes;
  }

  // The most uncommitted bytes of a replica that leads. The first proposal is exempt: it may have any size, and many
  // parts.
  size_t max_uncommitted(uint32_t n) const {
    size_t max_bytes = 0;
    for (const auto& replica : replicas_of(n)) {
      const raft::Status& status = replica->raft().status();
      if (status.role != raft::Role::kLeader || !nodes_.last_seen(n, replica->group())) continue;
      bool is_first_proposal = true;
      for (uint64_t index = status.commit.value + 1, bytes = 0; index <= replica->raft().log().last().value; ++index) {
        const raft::Entry& entry = replica->raft().log().at(LogIndex(index));
        if (entry.term != status.term || entry.kind != raft::EntryKind::kData) continue;
        bytes += entry.payload_bytes();
        if (!is_first_proposal) max_bytes = std::max(max_bytes, bytes);
        const auto batch = kv::BatchReader::open(*entry.payload);
        is_first_proposal &= batch && !batch->part().empty() && !batch->header().origin.node;
      }
    }
    return max_bytes;
  }

  KvGrowth growth_;
  WorldTime due_ = 0;  // The time of the next look().
  std::map<GroupId, Repetition> repetitions_;
};

}  // namespace

PartPtr make_bounds(KvCluster& cluster, KvOracle& oracle, uint64_t largest_value) {
  return std::make_unique<KvBounds>(cluster, oracle, largest_value);
}

}  // namespace mneme::sim
