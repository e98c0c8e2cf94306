// Copies the values of the nodes' flags into the cluster's settings (core/shard/settings.h).
//
// A cluster that was founded before version 6 has no settings, and each of its nodes uses its own flags. After the
// upgrade, the leader of the meta group asks all nodes with kFlagsRequest. If they agree, the cluster adopts their
// values. It never chooses among different values, because a choice would lock some clients out.
//
//   answer  u8: 1 if the node calls itself a cluster; then the hash of its own password, if it has one
#pragma once

#include <string>

#include "core/service/server/server.h"

namespace mneme::node {

inline constexpr char kFlagsRequest = 'F';  // The tag of the Broadcast request.

[[nodiscard]] std::string answer_about_flags(const LocalNode& local);
// Returns when this node's map has at least this many databases. Fails like Reconciler::tell(). Suspends.
Result<void> raise_databases(Server& server, uint32_t databases);

// Needs a fiber of its own, from when the node is ready. Returns when the cluster has settings, and these include the
// values of this node's flags.
void settle_cluster_settings(Server& server);

}  // namespace mneme::node
