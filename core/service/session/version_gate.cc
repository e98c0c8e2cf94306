#include "core/service/session/version_gate.h"

#include <fmt/format.h>

namespace mneme::node {

namespace {

bool needs_version_2(const kv::CommandSpec& spec, kv::Args args, uint8_t database) {
  if (spec.is(kv::kVersion2) || (database != 0 && !spec.is(kv::kLocal))) return true;
  if (spec.name != "copy") return false;
  for (size_t at = 3; at + 1 < args.size(); ++at)
    if (equals_ignoring_case(args[at], "db") && args[at + 1] != "0") return true;
  return false;
}

// A node that is known to support only version 1; 0: none.
NodeId older_node(const Server& server) {
  for (const auto& [id, node] : server.map.map().nodes()) {
    const uint32_t version =
        id == server.identity.node ? server.config.cluster_version : server.peers.liveness.cluster_version_of(id);
    if (version == 1 && node.state != shard::NodeState::kRemoved) return id;
  }
  return {};
}

}  // namespace

std::optional<std::string> refusal_for_version(Server& server, const kv::CommandSpec& spec, kv::Args args,
                                               uint8_t database, Instant deadline) {
  if (!needs_version_2(spec, args, database)) return std::nullopt;
  if (!server.ready) return std::string(kStarting);
  while (server.map.map().cluster_version() < 2) {
    if (const NodeId older = older_node(server))
      return fmt::format("ERR this command or database needs cluster version 2; upgrade node {}", older.value);
    if (server.env.clock.now() >= deadline)
      return "CLUSTERDOWN this command or database needs cluster version 2, which not all nodes have confirmed yet";
    server.map.wait_for_change(server.map.version(), deadline);
  }
  return std::nullopt;
}

}  // namespace mneme::node
