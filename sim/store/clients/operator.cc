#include "sim/store/clients/operator.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/fiber/scope.h"
#include "sim/store/clients/resp_connection.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr int kAttempts = 8;
constexpr uint64_t kOneCarelessIn = 6;  // operations on replicas
constexpr Duration kPauseBetweenCommands = 100ms;
constexpr Duration kForgetPause = 500ms;  // between attempts, while a node loses its replicas

// Selects an element by random bits that were drawn before the number of elements was known.
template <class T>
const T& nth_of(const std::vector<T>& some, uint64_t choice) {
  return some[Fate::scale(choice, some.size())];
}

std::string text(uint64_t number) { return std::to_string(number); }

}  // namespace

KvOperator::KvOperator(World& world, const KvNodes& nodes, KvCluster& cluster, const KvShape& shape,
                       const Options& options, uint32_t number)
    : world_(world),
      nodes_(nodes),
      cluster_(cluster),
      shape_(shape),
      options_(options),
      number_(number),
      wanted_(world.scheduler()) {}

void KvOperator::begin(const PlannedOperation& operation) {
  if (ended_) return;
  to_do_.push_back(operation);
  wanted_.notify_one();
}

Result<void> KvOperator::run(Env& env) {
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    for (;;) {
      wanted_.wait_until([this] { return !to_do_.empty(); });
      const PlannedOperation operation = to_do_.front();
      to_do_.pop_front();
      scope.spawn("operation", [this, &env, operation] { perform(env, operation); });
    }
  });
}

void KvOperator::perform(Env& env, const PlannedOperation& operation) {
  if (!shape_.map().cluster()) return;
  switch (operation.kind) {
    case OperationKind::kSplit: return split(env, operation);
    case OperationKind::kDrain: return drain(env, operation);
    case OperationKind::kRemove: return remove(env, operation);
    case OperationKind::kReplace: return replace(env, operation);
    case OperationKind::kCommand: ask(env, operation.words, operation.machine); return;
    default: return change_replicas(env, operation);
  }
}

const shard::Shard* KvOperator::pick_shard(const PlannedOperation& operation, bool data_only) const {
  std::vector<const shard::Shard*> shards;
  for (const auto& [group, shard] : shape_.map().shards())
    if (!data_only || group != shard::kMetaGroup) shards.push_back(&shard);
  return nth_of(shards, mix(operation.choice));
}

// Splits a shard between two keys that are in use, if it has two in different slots.
void KvOperator::split(Env& env, const PlannedOperation& operation) {
  const shard::Shard& shard = *pick_shard(operation, true);
  std::vector<uint16_t> slots;
  for (int64_t key = 0; key < options_[KvOption::keys]; ++key)
    if (const uint16_t slot = slot_of(fmt::format("k{}", key)); shard.slots.contains(slot)) slots.push_back(slot);
  std::sort(slots.begin(), slots.end());
  if (slots.size() > 1) slots.erase(slots.begin());  // so that there are keys on both sides
  const uint16_t at =
      slots.empty() ? shard.slots.nth(shard.slots.size() / 2) : nth_of(slots, mix(operation.choice + 1));
  ask(env, {"MNEME.SPLIT", text(shard.group().value), "AT", text(at)});
}

void KvOperator::change_replicas(Env& env, const PlannedOperation& operation) {
  const shard::Shard& shard = *pick_shard(operation, false);
  const std::string group = text(shard.group().value);
  // A careless operator names any nodes, so the cluster must refuse what makes no sense.
  const bool is_careless = Fate::scale(mix(operation.choice + 4), kOneCarelessIn) == 0;
  std::vector<NodeId> members;
  std::vector<NodeId> others;
  for (const auto& [id, node] : shape_.map().nodes()) {
    const bool is_member = member_on(shard.configuration(), id) != nullptr;
    if (is_member || is_careless) members.push_back(id);
    if ((!is_member && node.state == shard::NodeState::kUp) || is_careless) others.push_back(id);
  }
  const std::string member = text(nth_of(members, mix(operation.choice + 2)).value);
  const std::string other = others.empty() ? "" : text(nth_of(others, mix(operation.choice + 3)).value);
  if (operation.kind == OperationKind::kTransfer)
    ask(env, {"MNEME.TRANSFER", group, member});
  else if (operation.kind == OperationKind::kTake)
    ask(env, {"MNEME.REMOVE", group, member});
  else if (others.empty())
    return;
  else if (operation.kind == OperationKind::kAdd)
    ask(env, {"MNEME.ADD", group, other});
  else
    ask(env, {"MNEME.MOVE", group, "FROM", member, "TO", other});
}

void KvOperator::drain(Env& env, const PlannedOperation& operation) {
  const NodeId node = nodes_.id(operation.machine);
  if (!node) return;
  ask(env, {"MNEME.DRAIN", text(node.value)});
  env.clock.sleep_for(env.scheduler, Duration(operation.duration));
  ask(env, {"MNEME.DRAIN", text(node.value), "STOP"});
}

void KvOperator::remove(Env& env, const PlannedOperation& operation) {
  const NodeId node = nodes_.id(operation.machine);
  if (!node || ask(env, {"MNEME.DRAIN", text(node.value)}).starts_with("-") || !empty_and_forget(env, node, {})) return;
  if (const uint32_t machine = nodes_.machine_of(node)) cluster_.retire(machine);
}

// Does the same as `mneme cluster replace`, once the machine's new node is up.
void KvOperator::replace(Env& env, const PlannedOperation& operation) {
  const NodeId old = operation.replaced;
  for (; !ended_; env.clock.sleep_for(env.scheduler, kForgetPause)) {
    if (shape_.map().node(old)->state == shard::NodeState::kRemoved) return;
    const shard::Node* successor = shape_.map().node(nodes_.id(operation.machine));
    if (!successor || successor->state != shard::NodeState::kUp) continue;
    const NodeId id = successor->id;
    if (ask(env, {"MNEME.DRAIN", text(old.value)}).starts_with("-")) continue;
    empty_and_forget(env, old, id);
    return;
  }
}

bool KvOperator::empty_and_forget(Env& env, NodeId node, NodeId successor) {
  std::vector<std::string> rebalance = {"MNEME.REBALANCE", "FROM", text(node.value)};
  if (successor) rebalance.insert(rebalance.end(), {"TO", text(successor.value)});
  while (!ended_) {
    env.clock.sleep_for(env.scheduler, kForgetPause);
    ask(env, rebalance);
    ask(env, {"MNEME.FORGET", text(node.value)});
    const shard::Node* known = shape_.map().node(node);
    if (known && known->state == shard::NodeState::kRemoved) return true;
  }
  return false;
}

std::string KvOperator::ask(Env& env, const std::vector<std::string>& command, uint32_t first) {
  for (int attempt = 0; attempt < kAttempts && !ended_; ++attempt) {
    const uint64_t when = TimedCount::window(world_.now(), TimedCount::kRarely + 2);
    const uint64_t drawn = world_.choose(Choice::kClient, number_, when, static_cast<uint64_t>(attempt));
    const uint32_t any = 1 + static_cast<uint32_t>(Fate::scale(drawn, nodes_.size()));
    auto reply = ask(env, attempt == 0 && first != 0 ? first : any, command);
    std::string words;
    for (const std::string& word : command) words += (words.empty() ? "" : " ") + word;
    world_.trace().record(
        0, "operator",
        fmt::format("{} -> {}", words, reply ? reply->substr(0, reply->find('\r')) : reply.error().message),
        env::Level::kInfo);
    if (reply && !is_temporary_error(*reply)) return *reply;
    env.clock.sleep_for(env.scheduler, kPauseBetweenCommands);
  }
  return {};
}

Result<std::string> KvOperator::ask(Env& env, uint32_t node, const std::vector<std::string>& command) {
  const Duration timeout = std::chrono::milliseconds(options_[KvOption::client_timeout]);
  return TRY(RespConnection::open(env, nodes_.address(node), timeout)).ask(command);
}

}  // namespace mneme::sim
