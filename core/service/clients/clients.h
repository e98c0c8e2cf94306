// The state that a node keeps about all of its clients: their connections, users, memory and counters.
#pragma once

#include <optional>

#include "core/service/clients/client.h"
#include "core/service/clients/client_pause.h"
#include "core/service/clients/client_table.h"
#include "core/service/clients/data_bound.h"
#include "core/service/clients/idle_clients.h"
#include "core/service/clients/memory.h"
#include "core/service/clients/stats.h"
#include "core/service/local_node.h"

namespace mneme::node {

struct Clients {
  const LocalNode& local;

  ClientTable table{local.env, local.config, local.identity, local.map};
  IdleClients idle{local.env, table, local.config.idle_timeout_s};
  ClientPause pause{local.env, local.replicas};
  MemoryBudget memory{local.env, local.config, local.identity, local.replicas, local.storage, local.reserve};
  DataBound data_bound{local.env, local.config, local.map, local.replicas};
  Access access{local.env, local.config, local.map};
  Stats stats;
  std::optional<Instant> cross_slot_logged_at;

  // True if the client must give the password first.
  bool must_authenticate(const Client& client) const { return !client.login.is_accepted && !access.users.is_open(); }
};

}  // namespace mneme::node
