// The operator of a kv run: a process on a machine of its own that carries out planned operations by the MNEME commands
// of core/service/admin/operator.cc.
//
// The operator reads the shard map from the meta group's log, and sends each command to a random node. If the node does
// not answer or is not able to, the operator asks another one; a refusal is final. Several operations may run at once
// and get in each other's way, as those of two operators would.

#include "sim/store/clients/parts.h"
#include "sim/store/clients/resp_connection.h"

namespace mneme::sim {

namespace {

constexpr int kAttempts = 8;
constexpr uint64_t kOneCarelessIn = 6;  // operations on replicas
constexpr Duration kPauseBetweenCommands = 100ms;
constexpr Duration kForgetPause = 500ms;  // between attempts, while a node loses its replicas

std::string text(auto id) { return std::to_string(id.value); }

// Selects an element by random bits that were drawn before the number of elements was known.
template <class T>
const T& nth_of(const std::vector<T>& some, uint64_t choice) {
  return some[Fate::scale(choice, some.size())];
}

class KvOperator : public ErrandRunner {
 public:
  explicit KvOperator(KvFaults& faults) : ErrandRunner(faults.cluster()), faults_(faults) {
    faults.operate = [this](const PlannedOperation& what) {
      post([this, what](Env& env) { return perform(env, what); });
    };
  }
  void begin() override {
    start("operator", [this](Env& env) { return run_errands(env); });
  }

 private:
  Result<void> perform(Env& env, const PlannedOperation& operation) {
    if (!map_.cluster()) return {};
    switch (operation.kind) {
      case OperationKind::kSplit: split(env, operation); break;
      case OperationKind::kReshard: reshard(env, operation); break;
      case OperationKind::kDrain: drain(env, operation); break;
      case OperationKind::kRemove: remove(env, operation); break;
      case OperationKind::kReplace: replace(env, operation); break;
      case OperationKind::kCommand: ask(env, operation.words, operation.machine); break;
      default: change_replicas(env, operation);
    }
    return {};
  }

  // Splits a shard between two keys that are in use, if it has two in different slots.
  void split(Env& env, const PlannedOperation& operation) {
    const shard::Shard& shard = *pick_shard(operation, true);
    std::vector<uint16_t> slots;
    for (int64_t key = 0; key < options_[KvOption::keys]; ++key)
      if (const uint16_t slot = slot_of(fmt::format("k{}", key)); shard.slots.contains(slot)) slots.push_back(slot);
    std::sort(slots.begin(), slots.end());
    if (slots.size() > 1) slots.erase(slots.begin());  // so that there are keys on both sides
    const uint16_t at =
        slots.empty() ? shard.slots.nth(shard.slots.size() / 2) : nth_of(slots, mix(operation.choice + 1));
    ask(env, {"MNEME.SPLIT", text(shard.group()), "AT", std::to_string(at)});
  }

  void change_replicas(Env& env, const PlannedOperation& operation) {
    const shard::Shard& shard = *pick_shard(operation, false);
    const std::string group = text(shard.group());
    // A careless operator names any nodes, so the cluster must refuse what makes no sense.
    const bool is_careless = Fate::scale(mix(operation.choice + 4), kOneCarelessIn) == 0;
    auto is_member = [&](const shard::Node& node) { return member_on(shard.configuration(), node.id) != nullptr; };
    const auto members = nodes_where([&](const shard::Node& node) { return is_member(node) || is_careless; });
    const auto others = nodes_where([&](const shard::Node& node) {
      return (!is_member(node) && node.state == shard::NodeState::kUp) || is_careless;
    });
    const std::string member = text(nth_of(members, mix(operation.choice + 2)));
    const std::string other = others.empty() ? "" : text(nth_of(others, mix(operation.choice + 3)));
    if (operation.kind == OperationKind::kTransfer) ask(env, {"MNEME.TRANSFER", group, member});
    if (operation.kind == OperationKind::kTake) ask(env, {"MNEME.REMOVE", group, member});
    if (others.empty()) return;
    if (operation.kind == OperationKind::kAdd) ask(env, {"MNEME.ADD", group, other});
    if (operation.kind == OperationKind::kMove) ask(env, {"MNEME.MOVE", group, "FROM", member, "TO", other});
  }

  // As `mneme cluster reshard`, which repeats an attempt that a fault has interrupted. Some are aborted.
  void reshard(Env& env, const PlannedOperation& operation) {
    constexpr const char* kPausesMs[] = {"500", "2000", "10000", "10000"};
    const auto below = [&](uint64_t count, uint64_t what) { return Fate::scale(mix(operation.choice + what), count); };
    const Words begin{"MNEME.RESHARD", "BEGIN", std::to_string(1 + below(4, 1)),
                      below(3, 2) == 0 ? kPlacementRules : "", kPausesMs[below(std::size(kPausesMs), 3)]};
    const uint64_t layout = map_.layout().number;
    for (bool aborts = below(4, 0) == 0; map_.layout().number == layout && faults_.striking();) {
      ask(env, begin);
      sleep_for(env, aborts ? 1ms * below(500, 4) : Duration(kForgetPause));
      if (std::exchange(aborts, false)) ask(env, {"MNEME.RESHARD", "ABORT"});
      while (map_.layout().staged && faults_.striking()) sleep_for(env, kPauseBetweenCommands);
    }
  }

  void drain(Env& env, const PlannedOperation& operation) {
    const NodeId node = nodes_.id(operation.machine);
    if (!node) return;
    ask(env, {"MNEME.DRAIN", text(node)});
    sleep_for(env, Duration(operation.duration));
    ask(env, {"MNEME.DRAIN", text(node), "STOP"});
  }

  void remove(Env& env, const PlannedOperation& operation) {
    const NodeId node = nodes_.id(operation.machine);
    if (!node || ask(env, {"MNEME.DRAIN", text(node)}).starts_with("-") || !empty_and_forget(env, node, {})) return;
    if (const uint32_t machine = nodes_.machine_of(node)) cluster_.retire(machine);
  }

  // Does the same as `mneme cluster replace`, once the machine's new node is up.
  void replace(Env& env, const PlannedOperation& operation) {
    const NodeId old = operation.replaced;
    for (; faults_.striking(); sleep_for(env, kForgetPause)) {
      if (map_.node(old)->state == shard::NodeState::kRemoved) return;
      const shard::Node* successor = map_.node(nodes_.id(operation.machine));
      if (!successor || successor->state != shard::NodeState::kUp) continue;
      const NodeId id = successor->id;
      if (ask(env, {"MNEME.DRAIN", text(old)}).starts_with("-")) continue;
      empty_and_forget(env, old, id);
      return;
    }
  }

  // Moves all replicas off the node, to `successor` if that is given, and has the cluster forget the node. False: the
  // run ended first.
  bool empty_and_forget(Env& env, NodeId node, NodeId successor) {
    Words rebalance = {"MNEME.REBALANCE", "FROM", text(node)};
    if (successor) rebalance.insert(rebalance.end(), {"TO", text(successor)});
    while (faults_.striking()) {
      sleep_for(env, kForgetPause);
      ask(env, rebalance);
      ask(env, {"MNEME.FORGET", text(node)});
      const shard::Node* known = map_.node(node);
      if (known && known->state == shard::NodeState::kRemoved) return true;
    }
    return false;
  }

  const shard::Shard* pick_shard(const PlannedOperation& operation, bool data_only) const {
    std::vector<const shard::Shard*> shards;
    for (const auto& [group, shard] : map_.shards())
      if (!data_only || group != shard::kMetaGroup) shards.push_back(&shard);
    return nth_of(shards, mix(operation.choice));
  }

  // Sends the command to random nodes until one gives a final answer. Returns the reply in RESP; empty: there was none
  // after several attempts. `first`: the machine to begin with; 0: any.
  std::string ask(Env& env, const Words& command, uint32_t first = 0) {
    for (int attempt = 0; attempt < kAttempts && faults_.striking(); ++attempt) {
      const uint64_t when = TimedCount::window(world_.now(), TimedCount::kRarely + 2);
      const uint64_t drawn =
          world_.choose(Choice::kClient, env.scheduler.current().actor(), when, static_cast<uint64_t>(attempt));
      const uint32_t any = 1 + static_cast<uint32_t>(Fate::scale(drawn, nodes_.size()));
      const env::Address address = nodes_.address(attempt == 0 && first != 0 ? first : any);
      const auto reply = ask_once(env, address, duration_of(KvOption::client_timeout), command);
      const std::string shown = reply ? reply->substr(0, reply->find('\r')) : reply.error().message;
      world_.trace().record(0, "operator", shown_command(command) + " -> " + shown, env::Level::kInfo);
      if (reply && !is_temporary_error(*reply)) return *reply;
      sleep_for(env, kPauseBetweenCommands);
    }
    return {};
  }

  const KvFaults& faults_;  // when they end, no command is sent any more
};

}  // namespace

PartPtr make_operator(KvFaults& faults) { return std::make_unique<KvOperator>(faults); }

}  // namespace mneme::sim
