// Checks that operations on shards begin only toward nodes that are alive.
//
// When the leader of the meta group appends a BeginOperation to its log, the leader's process must have read something
// from the target's machine within the last election timeout, by its own clock. An operation toward a dead node would
// block its shard until the operation is abandoned. Likewise, a leader that changes its group's voters must have heard
// from a majority of the new ones; otherwise the group could commit nothing any more.

#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class KvTargets final : public RunPart {
 public:
  KvTargets(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    oracle.judge_proposal = std::bind_front(&KvTargets::proposed, this);
    world_.network().after_read = [this](uint32_t reader, uint32_t writer) {
      if (std::max(reader, writer) > nodes_.size()) return;
      const Machine& machine = world_.machine(reader);
      last_[reader][writer] = {machine.boots(), machine.monotonic()};
      if (const NodeId node = nodes_.id(writer)) home_[node] = writer;
    };
  }

  // Checks an entry that a leader has appended.
  Violation proposed(NodeId leader, const raft::Entry& entry) const {
    // In a larger cluster, a new neighbour counts as alive for an election timeout.
    if (entry.kind == raft::EntryKind::kConfig && cluster_.is_fully_connected()) {
      const raft::Configuration next = raft::decode_configuration(*entry.payload).value();
      const auto heard = std::ranges::count_if(next.voters, [&](ReplicaId id) { return !check(leader, id.node()); });
      if (next.joint() && 2 * heard <= std::ssize(next.voters))
        return fmt::format("n{} changes its group to {} voters, of which it has lately heard only {}", leader,
                           next.voters.size(), heard);
    }
    for (const auto& args : commands_of(entry)) {
      if (args[0] != "mneme.alter") continue;
      const auto command = shard::decode_command(args[1]);
      const auto* begin = command ? std::get_if<shard::BeginOperation>(&*command) : nullptr;
      if (!begin) continue;
      if (auto wrong = check(leader, begin->action.target)) return wrong;
    }
    return {};
  }

 private:
  struct Read {
    uint64_t boots = 0;  // number of the reader's process; a new process has read nothing yet
    Instant at;          // by the reader's monotonic clock
  };

  Violation check(NodeId leader, NodeId target) const {
    if (!target || target == leader) return {};
    const uint32_t reader = nodes_.machine_of(leader);
    if (reader == 0) return {};
    const Machine& machine = world_.machine(reader);
    const auto home = home_.find(target);
    const Read& last = last_[reader][home == home_.end() ? 0 : home->second];
    if (last.boots != machine.boots())
      return fmt::format("n{} begins an operation with the target n{}, from which it has never heard", leader, target);
    const Duration silence = machine.monotonic() - last.at;
    if (silence <= duration_of(KvOption::election_timeout)) return {};
    return fmt::format("n{} begins an operation with the target n{}, which has been silent for {} ms", leader, target,
                       silence / 1ms);
  }

  std::vector<std::vector<Read>> last_{nodes_.size() + 1,
                                       std::vector<Read>(nodes_.size() + 1)};  // by reader and writer
  // The machine on which each node was last. A node's bytes may still arrive when its machine runs another node.
  std::map<NodeId, uint32_t> home_;
};

}  // namespace

PartPtr make_targets(KvCluster& cluster, KvOracle& oracle) { return std::make_unique<KvTargets>(cluster, oracle); }

}  // namespace mneme::sim
