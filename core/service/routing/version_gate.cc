#include "core/service/routing/version_gate.h"

#include <fmt/format.h>

#include "core/kv/commands/indexes/versions.h"

namespace mneme::node {

namespace {

// Returns a node that is known to support only versions below `needed`, or 0 if there is none.
NodeId older_node(const LocalNode& local, uint32_t needed) {
  for (const auto& [id, node] : local.map.map().nodes()) {
    const uint32_t version =
        id == local.identity.node ? local.config.cluster_version : local.peers.liveness.cluster_version_of(id);
    if (version != 0 && version < needed && node.state != shard::NodeState::kRemoved) return id;
  }
  return {};
}

// Whether the command adds an index for which a node of the last release with these replicas would lack the memory.
bool adds_too_many_indexes(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args) {
  if (spec.group != "search" || !spec.is(kv::kDenyOom) || local.storage.account.budget == 0) return false;
  size_t bytes = 0;
  for (const auto& [group, replica] : local.replicas.all())
    if (group != shard::kMetaGroup)
      bytes += kv::indexes::old_bytes_of_empty_indexes(replica->machine().scripts(), args);
  return bytes > local.storage.account.budget / 2;
}

}  // namespace

std::optional<std::string> refusal_for_version(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args,
                                               Instant deadline) {
  const uint32_t needed = adds_too_many_indexes(local, spec, args) ? first_version_with(&Rules::full_charges)
                                                                   : kv::needed_version(spec, args);
  if (needed <= kLeastPeerClusterVersion) return std::nullopt;
  if (!local.ready) return std::string(kStarting);
  while (!local.map.map().rules().has_commands_of(needed)) {
    if (const NodeId older = older_node(local, needed))
      return fmt::format("ERR this command needs cluster version {}; upgrade node {}", needed, older.value);
    if (local.env.clock.now() >= deadline)
      return fmt::format("CLUSTERDOWN this command needs cluster version {}, which not all nodes have confirmed yet",
                         needed);
    local.map.wait_for_change(local.map.version(), deadline);
  }
  return std::nullopt;
}

}  // namespace mneme::node
