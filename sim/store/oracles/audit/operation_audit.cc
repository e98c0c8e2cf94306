// Checks that a healed cluster does what its operator asks for (property "operations").
//
// During faults any operation may be refused or abandoned, so a cluster that refuses all of them would pass. Here each
// kind must succeed, as far as the cluster has nodes for it. A refused attempt is repeated for a while,
// because the planner may be in its way. While an operation is pending, and at the end, no key may be missing.

#include "core/service/server/server.h"
#include "sim/store/oracles/audit/audit.h"

namespace mneme::sim {

namespace {

class OperationAudit : public ClusterView {
 public:
  explicit OperationAudit(KvPlayer& player) : ClusterView(player), player_(player) {}

  // Writes the keys, or checks that they exist.
  Result<void> for_bulk_keys(bool write) {
    constexpr int64_t kAtOnce = 100;
    for (int64_t first = 0; first < options_[KvOption::bulk_keys]; first += kAtOnce) {
      const int64_t count = std::min(kAtOnce, options_[KvOption::bulk_keys] - first);
      std::string line = write ? "MSET" : "EXISTS";
      for (int64_t key = first; key < first + count; ++key) line += fmt::format(" bulk{}{}", key, write ? " v" : "");
      TRY(player_.complete(transcript_of(line + (write ? " -> +OK" : fmt::format(" -> :{}", count)))));
    }
    return {};
  }

  Result<void> run() {
    for (const auto step :
         {&OperationAudit::transfer, &OperationAudit::split, &OperationAudit::move, &OperationAudit::add}) {
      const GroupId group = any_group();  // the same in all attempts, so that a shard cannot refuse for ever
      TRY(player_.repeat([&] { return (this->*step)(group); }));
    }
    TRY(player_.repeat([&] { return remove(); }));
    TRY(drain());
    return for_bulk_keys(false);
  }

 private:
  // --- One attempt at each operation. The shard is a copy, because the map changes meanwhile.

  Result<void> transfer(GroupId group) {
    const shard::Shard shard = *map_.shard(group);
    const NodeId to = any_node(
        [&](NodeId id) { return votes(shard.group(), id) && id != shard.last_report.leader && !stays_slow(id); });
    if (!to) return {};
    TRY(operate("TRANSFER", group, fmt::format("{}", to)));
    return expect(group, map_.shard(group)->last_report.term > shard.last_report.term);  // the planner may move it on
  }

  Result<void> split(GroupId group) {
    const shard::Shard shard = *map_.shard(group == shard::kMetaGroup ? map_.owner_of_key("") : group);
    if (shard.slots.size() < 2) return {};
    for (const uint16_t edge : {shard.slots.ranges().front().begin, shard.slots.ranges().back().end})
      TRY(play("MNEME.SPLIT {} AT {} -> -REFUSED ... | -ERR ...", shard.group(), edge));
    const uint16_t at = shard.slots.nth(1 + player_.draw(shard.slots.size() - 1));
    const bool names_slot = player_.draw(2) == 0;
    TRY(operate("SPLIT", shard.group(), names_slot ? fmt::format("AT {}", at) : ""));
    return expect(shard.group(),
                  names_slot ? map_.owner_of(at) != shard.group() : map_.shard(shard.group())->slots != shard.slots);
  }

  Result<void> move(GroupId group) {
    const NodeId from = any_node([&](NodeId id) { return votes(group, id); });
    const NodeId to = any_node([&](NodeId id) { return !member(group, id); });
    if (!from || !to) return {};
    TRY(operate("MOVE", group, fmt::format("FROM {} TO {}", from, to)));
    return expect(group, votes(group, to) && !member(group, from));
  }

  Result<void> add(GroupId group) {
    const NodeId to = any_node([&](NodeId id) { return !member(group, id); });
    if (!to) return {};
    TRY(operate("ADD", group, fmt::format("{}", to)));
    return expect(group, votes(group, to) || options_[KvOption::balance] != 0);  // the planner removes surplus voters
  }

  Result<void> remove() {
    GroupId group;
    for (const auto& [id, shard] : map_.shards())
      if (voter_count(shard.configuration()) > map_.replication_factor()) group = id;
    if (!group || !is_complete()) return {};
    const NodeId from = any_node([&](NodeId id) { return votes(group, id); });
    TRY(operate("REMOVE", group, fmt::format("{}", from)));
    return expect(group, !member(group, from));
  }

  // Drains a node until it has no voters, and then ends the drain.
  Result<void> drain() {
    if (!is_complete() || cluster_.serving().size() <= map_.replication_factor()) return {};
    const NodeId node = any_node([](NodeId) { return true; });
    auto accepted = [&](const std::string& command) {
      return player_.repeat([&] { return error_of(unless_refused(play("{} -> +OK", command))); });
    };
    TRY(accepted(fmt::format("MNEME.DRAIN {}", node)));
    for (size_t left; (left = voters_on(node)) > 0;)
      TRY(player_.repeat([&]() -> Result<void> {
        TRY(play("MNEME.REBALANCE FROM {} -> [...]", node));
        if (voters_on(node) < left) return {};
        return fail(ErrorCode::kTimeout, fmt::format("node {} is drained but keeps {} voters", node, left));
      }));
    return accepted(fmt::format("MNEME.DRAIN {} STOP", node));
  }

  // --- Carrying out

  // Begins an operation, and waits until it has ended.
  Result<void> operate(std::string_view name, GroupId group, const std::string& arguments) {
    command_ = fmt::format("MNEME.{} {}{}{}", name, group, arguments.empty() ? "" : " ", arguments);
    id_ = shard::OperationId(TRY(unless_refused(play("{0} DRYRUN -> +OK\n{0} -> :=&", command_))));
    auto outcome = [&] {
      const auto& last = map_.shard(group)->operation;
      return last && last->id == id_ ? last->outcome : shard::OperationOutcome::kDone;
    };
    // A repeated command is harmless, except for a split in the middle, which may have another middle by then.
    if (!arguments.empty())
      TRY(ignore_interruption(play("{} -> :... | -REFUSED ... | -ERR ... is unknown...", command_)));
    const Duration timeout = duration_of(WorldOption::heal_timeout);
    for (Duration pause = 1ms; outcome() == shard::OperationOutcome::kPending && pause < timeout / 3;
         pause += pause / 2) {
      TRY(ignore_interruption(
          play("KEYS bulk? -> [{}]", fmt::join(std::vector<std::string_view>(10, "'bulk?'"), " "))));
      sleep_for(player_.env(), pause);
    }
    if (outcome() != shard::OperationOutcome::kDone)
      return fail(ErrorCode::kUnavailable, command_ + " was accepted but not carried out");
    return player_.repeat([&, version = map_.version()]() -> Result<void> {
      for (const uint32_t n : cluster_.serving())
        if (!node_on(n) || node_on(n)->local.map.version() < version)
          return fail(ErrorCode::kUnavailable, "a node keeps an old shard map");
      return error_of(
          play("MNEME.OPERATION {0} -> ['id' :{0} 'group' :{1} ... 'outcome' 'done' 'child' :...] | "
               "['id' :{0} ... 'outcome' 'ended' 'child' :0]",
               id_, group));
    });
  }

  template <class... Args>
  Result<uint64_t> play(fmt::format_string<Args...> lines, Args&&... args) {
    return player_.play(transcript_of(fmt::format(lines, std::forward<Args>(args)...)));
  }
  // A node refuses a request if its map is old, if the planner has been faster, or if it has not lately heard of a node
  // that takes part. Any other reply that differs is a violation.
  static Result<uint64_t> unless_refused(Result<uint64_t> played) {
    if (!played && reply_matches("... got -REFUSED ... | ... got -ERR ... is unknown...", played.error().message))
      played.error().code = ErrorCode::kUnavailable;
    return played;
  }
  // The node may answer that it cannot serve now, but it must answer, and not wrongly.
  static Result<void> ignore_interruption(const Result<uint64_t>& played) {
    return played || played.error().code == ErrorCode::kUnavailable ? Result<void>()
                                                                    : fail(ErrorCode::kCorrupt, played.error().message);
  }
  // Only a later operation of the planner may have undone the effect.
  Result<void> expect(GroupId group, bool has_effect) const {
    if (has_effect) return {};
    const bool is_last = map_.shard(group)->last_operation() == id_;
    return fail(is_last ? ErrorCode::kCorrupt : ErrorCode::kUnavailable, command_ + " is done, but has no effect");
  }

  // --- The map

  GroupId any_group() {
    std::vector<GroupId> groups;
    for (const auto& [group, shard] : map_.shards()) groups.push_back(group);
    return groups[player_.draw(groups.size())];
  }
  // One of the nodes that are up and fit; 0: there is none.
  NodeId any_node(const std::function<bool(NodeId)>& fits) {
    const auto some = nodes_where([&](const shard::Node& node) { return is_up(node) && fits(node.id); });
    return some.empty() ? NodeId() : some[player_.draw(some.size())];
  }
  bool is_up(const shard::Node& node) const { return node.state == shard::NodeState::kUp && serves(node.id); }
  // In a timed run, healing leaves a disk as slow as it was drawn, and a sick node gets no leadership. A node is sick
  // from waits of a sixth of the election timeout on, and a sync takes up to twice its least time.
  bool stays_slow(NodeId node) const {
    const uint32_t n = nodes_.machine_of(node);
    return 12 * world_.machine(n).options().disk.sync_ns >= time_of(KvOption::election_timeout) &&
           node_on(n) != nullptr && node_on(n)->local.peers.sickness.own().disk_slow;
  }
  // Whether all nodes are up. Otherwise a group may have no voter to spare.
  bool is_complete() const {
    return nodes_where([&](const auto& node) { return node.state != shard::NodeState::kRemoved && !is_up(node); })
        .empty();
  }
  const shard::Member* member(GroupId group, NodeId node) const {
    return member_on(map_.shard(group)->configuration(), node);
  }
  bool votes(GroupId group, NodeId node) const {
    return member(group, node) && member(group, node)->role == shard::Role::kVoter;
  }
  size_t voters_on(NodeId node) const {
    size_t count = 0;
    for (const auto& [group, shard] : map_.shards()) count += votes(group, node);
    return count;
  }

  KvPlayer& player_;
  std::string command_;  // of the last operation
  shard::OperationId id_;
};

}  // namespace

Result<void> load_bulk_keys(KvPlayer& player) { return OperationAudit(player).for_bulk_keys(true); }
Result<void> audit_operations(KvPlayer& player) { return OperationAudit(player).run(); }

}  // namespace mneme::sim
