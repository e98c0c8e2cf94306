// All layers of a node's service together. Only a session and the functions of local commands, such as INFO, get a
// Server. Other code takes the members that it needs.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/service/monitoring/monitoring.h"
#include "core/service/notify/notifications.h"
#include "core/service/routing/router.h"
#include "core/service/transactions/resolver.h"
#include "core/service/upkeep/upkeep.h"

namespace mneme::node {

struct Server {
  LocalNode local;
  Router& router;
  Reconciler& reconciler;

  Clients clients{local};
  Notifications notify{local, router, clients.table};
  CommitResolver resolver{local.env,      local.config,   local.identity,       local.map,
                          local.replicas, router.calls(), router.coordinator(), local.peers.broadcast};
  Upkeep upkeep{clients, router, reconciler};
  Monitoring monitoring{local, clients};

  std::string zone = local.config.rack;                      // that clients are told
  std::map<std::string_view, std::string> ignored_settings;  // as CONFIG SET has changed them
  std::map<NodeId, std::string> sentinel_ports;              // HOST:PORT of other nodes; empty: the node has none
};

}  // namespace mneme::node
