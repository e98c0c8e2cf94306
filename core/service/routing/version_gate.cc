#include "core/service/routing/version_gate.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/cluster/incarnation.h"
#include "core/service/routing/scatter.h"

namespace mneme::node {

namespace {

// A node that is known to support only versions below `needed`; 0: none.
NodeId older_node(const LocalNode& local, uint32_t needed) {
  for (const auto& [id, node] : local.map.map().nodes()) {
    const uint32_t version =
        id == local.identity.node ? local.config.cluster_version : local.peers.liveness.cluster_version_of(id);
    if (version != 0 && version < needed && node.state != shard::NodeState::kRemoved) return id;
  }
  return {};
}

// True in the first moments of a cluster whose nodes have all begun with a release that has the rule.
bool is_about_to_get(const LocalNode& local, bool Rules::*rule) {
  const auto supports = [&](const auto& entry) {
    return rules_of(version_of(entry.second.incarnation, local.config.cluster_version)).*rule;
  };
  return local.ready && !(local.map.map().rules().*rule) && std::ranges::all_of(local.map.map().nodes(), supports) &&
         !older_node(local, first_version_with(rule));
}

std::string unconfirmed(uint32_t version) {
  return fmt::format(
      "CLUSTERDOWN this command or database needs cluster version {}, which not all nodes have confirmed yet", version);
}

std::optional<std::string> await_rule(const LocalNode& local, bool Rules::*rule, Instant deadline) {
  while (is_about_to_get(local, rule)) {
    if (local.env.clock.now() >= deadline) return unconfirmed(first_version_with(rule));
    local.map.wait_for_change(local.map.version(), deadline);
  }
  return std::nullopt;
}

// In the first moments of a new cluster, a command such as RENAME would get CROSSSLOT, MSET would not be atomic, and
// FUNCTION LOAD have no order. A read over several shards could last until cross-shard transactions begin, and see half
// of one.
std::optional<std::string> await_rules_of_shards(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args,
                                                 Instant deadline) {
  if (!is_about_to_get(local, &Rules::ordered_commands) && !is_about_to_get(local, &Rules::cross_shard_transactions))
    return std::nullopt;
  const Spread spread = route_of(spec, args, local.map.map().slot_rules()).spread;
  if (spec.is(kv::kOrdered) || (spread == Spread::kSlots && spec.is(kv::kWrite)))
    return await_rule(local, &Rules::ordered_commands, deadline);
  if (spread == Spread::kAtomicOverSlots || (spread == Spread::kSlots && spec.is(kv::kRead)))
    return await_cross_shard(local, deadline);
  return std::nullopt;
}

}  // namespace

std::optional<std::string> await_cross_shard(const LocalNode& local, Instant deadline) {
  if (!local.ready) return std::string(kStarting);
  return await_rule(local, &Rules::cross_shard_transactions, deadline);
}

std::optional<std::string> refusal_for_version(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args,
                                               uint8_t database, Instant deadline) {
  if (!spec.is(kv::kLocal) && !args.empty() && local.data_shards() > 1)
    if (auto refusal = await_rules_of_shards(local, spec, args, deadline)) return refusal;
  // A cluster with placement rules is founded with the commands of a restore, but would serve clients beside them.
  if (spec.is(kv::kAdmin) && spec.is(kv::kAllKeys))
    if (auto refusal = await_rule(local, &Rules::restores_load, deadline)) return refusal;
  // Else a transaction would have no budget.
  if (spec.traits.transaction == kv::TransactionEffect::kExecutes) await_cross_shard(local, deadline);
  const uint32_t of_database = database != 0 && !spec.is(kv::kLocal) ? first_version_with(&Rules::databases) : 1;
  const uint32_t needed = std::max(kv::needed_version(spec, args), of_database);
  if (needed == 1) return std::nullopt;
  if (!local.ready) return std::string(kStarting);
  while (!local.map.map().rules().has_commands_of(needed)) {
    if (const NodeId older = older_node(local, needed))
      return fmt::format("ERR this command or database needs cluster version {}; upgrade node {}", needed, older.value);
    if (local.env.clock.now() >= deadline) return unconfirmed(needed);
    local.map.wait_for_change(local.map.version(), deadline);
  }
  return std::nullopt;
}

}  // namespace mneme::node
