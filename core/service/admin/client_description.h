// Describes a client for CLIENT LIST and ACL LOG.
#pragma once

#include <string>

#include "core/service/clients/client.h"
#include "core/service/local_node.h"

namespace mneme::node {

// The letters of the field `flags` in CLIENT LIST.
[[nodiscard]] std::string flags_of_client(const Client& client);

// The client's line in CLIENT LIST.
[[nodiscard]] std::string describe_client(const LocalNode& local, const Client& client);

}  // namespace mneme::node
