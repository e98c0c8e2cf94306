// All layers of a node's service together. Only a session and the functions of local commands, such as INFO, get a
// Server. Other code takes the members that it needs.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/service/admin/monitoring.h"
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
  CommitResolver resolver{local.env,
                          local.config,
                          local.identity,
                          local.replicas,
                          router.calls(),
                          router.coordinator(),
                          router.ordered_commands(),
                          local.peers.broadcast};
  Upkeep upkeep{clients, router, reconciler};
  Monitoring monitoring{local, clients};

  std::string zone = local.config.rack;                      // that clients are told
  std::map<std::string_view, std::string> ignored_settings;  // as CONFIG SET has changed them
  std::map<NodeId, std::string> sentinel_ports;              // HOST:PORT of other nodes; empty: the node has none
};

// The text of INFO for the named sections, in any case; "all" and "everything" name all. No name, or "default", leaves
// out those with a line per command. Lacks the section `keyspace`.
std::string info_text(const Server& server, kv::Args sections);
// The same with that section. kUnavailable: it is named, and the shards cannot count their keys. Suspends.
Result<std::string> info_with_keyspace(Server& server, kv::Args sections);
// The text on the port of --sentinel.
std::string sentinel_info_text(const Server& server, kv::Args sections);

// Sets the counters of INFO back to 0.
void reset_stats(Server& server);

}  // namespace mneme::node
