// The state that all connections of a node share: the services that execute commands, the clients, and counters.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"
#include "core/kv/command.h"
#include "core/service/admin/census.h"
#include "core/service/admin/health.h"
#include "core/service/admin/observe/digest_watch.h"
#include "core/service/admin/observe/latency.h"
#include "core/service/admin/observe/monitor.h"
#include "core/service/admin/observe/saves.h"
#include "core/service/clients/access.h"
#include "core/service/clients/client_pause.h"
#include "core/service/clients/client_table.h"
#include "core/service/clients/idle_clients.h"
#include "core/service/clients/memory.h"
#include "core/service/clients/stats.h"
#include "core/service/notify/blocking/waiters.h"
#include "core/service/notify/pubsub/channels.h"
#include "core/service/notify/tracking/tracker.h"
#include "core/service/routing/router.h"
#include "core/service/topology.h"
#include "core/service/transactions/resolver.h"
#include "core/transport/peers.h"

namespace mneme::node {

struct BackupPin;
class ClusterBarrier;
class Reconciler;
class Waiter;

// The error for a command that a node cannot execute while it starts.
inline constexpr std::string_view kStarting = "LOADING the node is starting, or its cluster is being formed";

inline constexpr size_t kMaxPasswordBytes = limits::kMaxUnauthenticatedBytes / 2;  // so that AUTH fits a frame
inline constexpr std::string_view kNotAuthenticated = "NOAUTH Authentication required.";
inline constexpr std::string_view kWrongPassword = "WRONGPASS invalid username-password pair or user is disabled.";

// One client's connection, as CLIENT LIST shows it.
struct Client {
  uint64_t id = 0;
  env::Stream* stream = nullptr;
  Instant since;
  std::string name;
  std::string library;
  std::string library_version;
  int protocol = 2;         // RESP version
  bool redirected = false;  // has asked for the slot map, so the node answers MOVED instead of forwarding commands
  bool readonly = false;    // READONLY: a follower on this node may answer reads
  bool killed = false;      // by CLIENT KILL, or gone while blocked; the connection closes after the reply
  uint64_t commands = 0;
  std::string_view last_command = "NULL";
  Login login;
  Instant last_active = since;  // when its last commands arrived
  Instant idle_since = kNever;  // while the node waits for its next command
  uint64_t received_bytes = 0;
  uint64_t sent_bytes = 0;
  size_t input_bytes = 0;  // memory of its unfinished and queued commands
  size_t watched_keys = 0;
  bool can_redirect = false;  // by CLIENT CAPA
  int64_t queued = -1;        // commands of its open transaction; -1: there is none
  uint8_t database = 0;
  uint64_t pattern_steps = 0;        // of its current batch (pattern_budget.h)
  Waiter* waiter = nullptr;          // during a blocking command
  Subscriber* subscriber = nullptr;  // of each Redis client
  Tracking* tracking = nullptr;      // while CLIENT TRACKING is on
  bool is_monitor = false;
  bool is_on_sentinel_port = false;
  uint64_t written_slots = 0;                    // for WAIT; see session/replica_count.h
  std::shared_ptr<BackupPin> backup_pin;         // of MNEME.BACKUP PIN
  std::shared_ptr<ClusterBarrier> backup_pause;  // of MNEME.BACKUP PAUSE

  bool is_subscribed() const { return subscriber != nullptr && subscriber->is_subscribed(); }
  bool only_listens() const { return is_subscribed() && protocol == 2; }
};

struct Server {
  Env& env;
  const Config& config;
  const Identity& identity;
  MapCache& map;  // version 0: the node has no shard map yet
  replica::ReplicaTable& replicas;
  replica::Storage& storage;
  replica::DiskReserve& reserve;
  Peers& peers;
  Router& router;
  Reconciler& reconciler;
  bool ready = false;  // false: the replicas are not open yet, so data commands get kStarting
  // The shard map for cluster clients. Null if they need none, because there is one node with one
  // shard, and while there is no map yet.
  const shard::Map* shards() const {
    return map.map().nodes().size() > 1 || map.map().shards().size() > 2 ? &map.map() : nullptr;
  }
  size_t data_shards() const { return std::max<size_t>(map.map().shards().size(), 2) - 1; }  // all but the meta group
  // Whether to tell clients that this is a cluster. A node that starts for the first time has no map yet, but must not
  // deny the cluster: clients would believe it and give up.
  bool clustered() const {
    if (config.appears_standalone) return false;
    if (map.version() != 0) return shards() != nullptr;
    return config.cluster.size() > 1 || config.shards > 1 || !config.join.empty() || config.founders.size() > 1;
  }
  // What cluster clients are shown. shards() must not be null. `replicas`: see Topology.
  Topology topology(bool replicas = false) const {
    return {*shards(), identity.node, [this](NodeId node) { return peers.liveness.seems_alive(node); }, replicas};
  }
  // True if the client must give the password first.
  bool must_authenticate(const Client& client) const { return !client.login.is_accepted && !access.users.is_open(); }

  // The parts that serve clients. Each keeps its own state, and knows only what its initialiser names.
  ClientTable clients{env, config, identity, map};
  IdleClients idle_clients{env, clients, config.idle_timeout_s};
  ClientPause pause{env, replicas};
  MemoryBudget memory{env, config, identity, replicas, storage, reserve};
  Access access{env, config, map};
  Waiters waiters{env, config, identity, replicas, peers};
  Channels channels{env, config, map, replicas, storage.announcer.events, peers.broadcast};
  Tracker tracker{env, config, identity, map, replicas, storage.announcer, router, clients};
  LoanSettler loan_settler{env, config, identity, replicas, router.calls(), router.coordinator(), peers.broadcast};

  // For operators and monitoring.
  Instant started = env.clock.now();
  int64_t started_wall_ms = env.clock.wall().ms;  // tells this process from earlier ones, for run_id
  Stats stats;
  Latency latency{env.clock};
  Health health{env, config, identity, map, replicas, peers.liveness};
  Census census{env.scheduler};
  DigestWatch digest_watch{env, config, identity, map, replicas, peers.broadcast};
  Saves saves{env, replicas};
  Monitors monitors{env, clients, storage.announcer, stats, latency};
  std::string zone = config.rack;                            // that clients are told
  std::map<std::string_view, std::string> ignored_settings;  // as CONFIG SET has changed them
  std::map<NodeId, std::string> sentinel_ports;              // HOST:PORT of other nodes; empty: the node has none
  std::optional<Instant> cross_slot_logged_at;
};

// The text of INFO for the named sections, in any case; "all" and "everything" name all. No name, or "default", leaves
// out those with a line per command.
std::string info_text(const Server& server, kv::Args sections);
// The same on the port of --sentinel.
std::string sentinel_info_text(const Server& server, kv::Args sections);

// Sets the counters of INFO back to 0.
void reset_stats(Server& server);

}  // namespace mneme::node
