// A node's metrics in the text format of Prometheus, version 0.0.4. docs/store/MONITORING.md explains them.
//
// No label names a shard, a client or a key, so the size depends only on the commands in use and the number of nodes.
#pragma once

#include <string>

#include "core/service/server/server.h"

namespace mneme::node {

// Also works while the node starts. Does not suspend.
[[nodiscard]] std::string metrics_text(const Server& server);

}  // namespace mneme::node
