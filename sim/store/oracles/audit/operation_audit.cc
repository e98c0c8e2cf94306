#include "sim/store/oracles/audit/operation_audit.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace mneme::sim {

namespace {

// Writes the keys, or checks that they exist.
Result<void> for_bulk_keys(KvPlayer& player, const Options& options, bool write) {
  constexpr int64_t kAtOnce = 100;
  for (int64_t first = 0; first < options[KvOption::bulk_keys]; first += kAtOnce) {
    const int64_t count = std::min(kAtOnce, options[KvOption::bulk_keys] - first);
    std::string line = write ? "MSET" : "EXISTS";
    for (int64_t key = first; key < first + count; ++key) line += fmt::format(" bulk{}{}", key, write ? " v" : "");
    TRY(player.complete(transcript_of(line + (write ? " -> +OK" : fmt::format(" -> :{}", count)))));
  }
  return {};
}

class OperationAudit {
 public:
  OperationAudit(KvPlayer& player, const Options& options, const KvNodes& nodes, const KvCluster& cluster,
                 const shard::Map& map)
      : player_(player), options_(options), nodes_(nodes), cluster_(cluster), map_(map) {}

  Result<void> run() {
    for (const auto step :
         {&OperationAudit::transfer, &OperationAudit::split, &OperationAudit::move, &OperationAudit::add}) {
      const GroupId group = any_group();  // the same in all attempts, so that a shard cannot refuse for ever
      TRY(player_.repeat([&] { return (this->*step)(group); }));
    }
    TRY(player_.repeat([&] { return remove(); }));
    TRY(drain());
    return for_bulk_keys(player_, options_, false);
  }

 private:
  // --- One attempt at each operation. The shard is a copy, because the map changes meanwhile.

  Result<void> transfer(GroupId group) {
    const shard::Shard shard = *map_.shard(group);
    const NodeId to = any_node([&](NodeId id) { return votes(shard.group(), id) && id != shard.last_report.leader; });
    if (!to) return {};
    TRY(operate("TRANSFER", group, fmt::format("{}", to.value)));
    return expect(map_.shard(group)->last_report.term > shard.last_report.term);  // the planner may move it on
  }

  Result<void> split(GroupId group) {
    const shard::Shard shard = *map_.shard(std::max(group, shard::kFirstDataGroup));
    if (shard.slots.size() < 2) return {};
    for (const uint16_t edge : {shard.slots.ranges().front().begin, shard.slots.ranges().back().end})
      TRY(retry_on_error(play("MNEME.SPLIT {} AT {} -> -REFUSED ... | -ERR ...", shard.group().value, edge)));
    const uint16_t at = shard.slots.nth(1 + player_.draw(shard.slots.size() - 1));
    const bool names_slot = player_.draw(2) == 0;
    TRY(operate("SPLIT", shard.group(), names_slot ? fmt::format("AT {}", at) : ""));
    return expect(names_slot ? map_.owner_of(at) != shard.group() : map_.shard(shard.group())->slots != shard.slots);
  }

  Result<void> move(GroupId group) {
    const NodeId from = any_node([&](NodeId id) { return votes(group, id); });
    const NodeId to = any_node([&](NodeId id) { return !member(group, id); });
    if (!from || !to) return {};
    TRY(operate("MOVE", group, fmt::format("FROM {} TO {}", from.value, to.value)));
    return expect(votes(group, to) && !member(group, from));
  }

  Result<void> add(GroupId group) {
    const NodeId to = any_node([&](NodeId id) { return !member(group, id); });
    if (!to) return {};
    TRY(operate("ADD", group, fmt::format("{}", to.value)));
    return expect(votes(group, to) || options_[KvOption::balance] != 0);  // the planner removes surplus voters
  }

  Result<void> remove() {
    GroupId group;
    for (const auto& [id, shard] : map_.shards())
      if (voter_count(shard.configuration()) > map_.replication_factor()) group = id;
    if (!group || !is_complete()) return {};
    const NodeId from = any_node([&](NodeId id) { return votes(group, id); });
    TRY(operate("REMOVE", group, fmt::format("{}", from.value)));
    return expect(!member(group, from));
  }

  // Drains a node until it has no voters, and then ends the drain.
  Result<void> drain() {
    if (!is_complete() || cluster_.serving().size() <= map_.replication_factor()) return {};
    const NodeId node = any_node([](NodeId) { return true; });
    auto accepted = [&](const std::string& command) {
      return player_.repeat([&] { return retry_on_error(play("{} -> +OK", command)); });
    };
    TRY(accepted(fmt::format("MNEME.DRAIN {}", node.value)));
    for (size_t left; (left = voters_on(node)) > 0;)
      TRY(player_.repeat([&]() -> Result<void> {
        TRY(play("MNEME.REBALANCE FROM {} -> [...]", node.value));
        if (voters_on(node) < left) return {};
        return fail(ErrorCode::kTimeout, fmt::format("node {} is drained but keeps {} voters", node.value, left));
      }));
    return accepted(fmt::format("MNEME.DRAIN {} STOP", node.value));
  }

  // --- Carrying out

  // Begins an operation, and waits until it has ended.
  Result<void> operate(std::string_view name, GroupId group, const std::string& arguments) {
    command_ = fmt::format("MNEME.{} {}{}{}", name, group.value, arguments.empty() ? "" : " ", arguments);
    const auto begun = play("{0} DRYRUN -> +OK\n{0} -> :=&", command_);
    TRY(retry_on_error(begun));
    const shard::OperationId id(*begun);
    auto outcome = [&] {
      const auto& last = map_.shard(group)->operation;
      return last && last->id == id ? last->outcome : shard::OperationOutcome::kDone;
    };
    // A repeated command is harmless, except for a split in the middle, which may have another middle by then.
    if (!arguments.empty())
      TRY(ignore_interruption(play("{} -> :... | -REFUSED ... | -ERR ... is unknown...", command_)));
    const Duration timeout = std::chrono::milliseconds(options_[WorldOption::heal_timeout]);
    for (Duration pause = 1ms; outcome() == shard::OperationOutcome::kPending && pause < timeout / 3;
         pause += pause / 2) {
      TRY(ignore_interruption(
          play("KEYS bulk? -> [{}]", fmt::join(std::vector<std::string_view>(10, "'bulk?'"), " "))));
      player_.sleep_for(pause);
    }
    TRY(expect(outcome() == shard::OperationOutcome::kDone));
    return player_.repeat([&] {
      return retry_on_error(
          play("MNEME.OPERATION {0} -> ['id' :{0} 'group' :{1} ... 'outcome' 'done' 'child' :...] | "
               "['id' :{0} ... 'outcome' 'ended' 'child' :0]",
               id.value, group.value));
    });
  }

  template <class... Args>
  Result<uint64_t> play(fmt::format_string<Args...> lines, Args&&... args) {
    return player_.play(transcript_of(fmt::format(lines, std::forward<Args>(args)...)));
  }
  // Any failure leads to another attempt: the node may have an old map, or the planner may have been faster.
  static Result<void> retry_on_error(const Result<uint64_t>& played) {
    return played ? Result<void>() : fail(ErrorCode::kUnavailable, played.error().message);
  }
  // The node may answer that it cannot serve now, but it must answer, and not wrongly.
  static Result<void> ignore_interruption(const Result<uint64_t>& played) {
    return played || played.error().code == ErrorCode::kUnavailable ? Result<void>()
                                                                    : fail(ErrorCode::kCorrupt, played.error().message);
  }
  Result<void> expect(bool done) const {
    return done ? Result<void>() : fail(ErrorCode::kUnavailable, command_ + " was accepted but not carried out");
  }

  // --- The map

  GroupId any_group() {
    std::vector<GroupId> groups;
    for (const auto& [group, shard] : map_.shards()) groups.push_back(group);
    return groups[player_.draw(groups.size())];
  }
  // One of the nodes that are up and fit; 0: there is none.
  NodeId any_node(const std::function<bool(NodeId)>& fits) {
    std::vector<NodeId> some;
    for (const auto& [id, node] : map_.nodes())
      if (is_up(node) && fits(id)) some.push_back(id);
    return some.empty() ? NodeId() : some[player_.draw(some.size())];
  }
  bool is_up(const shard::Node& node) const {
    const uint32_t machine = nodes_.machine_of(node.id);
    return node.state == shard::NodeState::kUp && machine != 0 && cluster_.is_serving(machine);
  }
  // Whether all nodes are up. Otherwise a group may have no voter to spare.
  bool is_complete() const {
    for (const auto& [id, node] : map_.nodes())
      if (node.state != shard::NodeState::kRemoved && !is_up(node)) return false;
    return true;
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
  const Options& options_;
  const KvNodes& nodes_;
  const KvCluster& cluster_;
  const shard::Map& map_;
  std::string command_;  // of the last operation
};

}  // namespace

Result<void> load_bulk_keys(KvPlayer& player, const Options& options) { return for_bulk_keys(player, options, true); }

Result<void> audit_operations(KvPlayer& player, const Options& options, const KvNodes& nodes, const KvCluster& cluster,
                              const shard::Map& map) {
  return OperationAudit(player, options, nodes, cluster, map).run();
}

}  // namespace mneme::sim
