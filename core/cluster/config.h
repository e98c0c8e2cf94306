// The configuration of a node. The defaults suit a real node; simulations draw their own values.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/base/time.h"
#include "core/env/network.h"
#include "core/shard/slot_rules.h"
#include "core/store/ids.h"
#include "core/store/limits.h"
#include "core/store/rules.h"

namespace mneme::replica {
class Observer;
}

namespace mneme::node {

struct Server;

struct Member {
  NodeId id;
  env::Address address;
};

// The error of a node that works with other nodes but has no cluster secret.
inline constexpr std::string_view kSecretNeeded =
    "a node of a cluster needs the cluster secret: start every node with the same --secret-file FILE; for a new "
    "cluster, create it once with `mneme cluster secret > FILE`";

// The part of its data directory for whose damage a node has given up, with kCorrupt.
struct Loss {
  enum class Part { kOther, kIdentity, kLog, kReplica } part = Part::kOther;
  GroupId group;  // of kReplica
};

// The counters by which a node enforces its bounds. All are 0 in a cluster at rest without clients. A counter that
// leaks makes the node refuse work some day, so simulations check them.
struct Usage {
  size_t clients = 0;
  size_t buffered_bytes = 0;      // of unfinished requests
  size_t unsent_bytes = 0;        // of replies
  size_t unproven_peers = 0;      // connections without a proof of the cluster secret
  size_t peer_queue_bytes = 0;    // in the longest queue to another node
  size_t forwards_served = 0;     // batches of other nodes
  size_t forwards_waiting = 0;    // batches that this node has forwarded
  size_t forwards_stranded = 0;   // those of them that count on a reply although their connection has ended
  size_t snapshots = 0;           // being sent or received
  size_t sorted_descriptors = 0;  // open for reading; they stay open at rest
  size_t loaders = 0;             // fibers
  size_t pinned_keys = 0;
  size_t unsaved_map_versions = 0;
  size_t unused_map_versions = 0;  // by which the replica of the meta group is ahead of the node's map
  size_t waiters = 0;              // blocking commands of this node's clients
  size_t queued_waiters = 0;       // of all nodes, in the shards that this node leads
  size_t subscription_bytes = 0;   // of subscriptions, tracked keys, and messages that no connection has taken yet
};

// The operating system's account of a node's process.
struct ProcessUsage {
  struct Cpu {
    Duration user{0};
    Duration system{0};
  };
  int64_t id = 0;
  Cpu cpu;  // of all threads
  Cpu reactor_cpu;
  size_t resident_bytes = 0;
  size_t peak_resident_bytes = 0;
};

struct Config {
  NodeId id{1};
  env::Address listen;
  env::Address advertise;  // the address that clients and other nodes are told; no host: see configured_address()
  // To found a cluster: all of its nodes, ascending, the same list on every node. Empty: this node alone. At later
  // starts, the addresses at which the nodes are now.
  std::vector<Member> cluster;
  uint32_t shards = 1;              // of a cluster that is founded
  bool wants_one_shard = false;     // the operator has chosen that, so a cluster with more is worth a warning
  uint32_t replication_factor = 3;  // of each shard, as soon as the cluster has that many nodes
  shard::SlotRules together;        // of a cluster that is founded
  // To join a running cluster: the addresses of some of its nodes, tried in turn. `id` and `cluster` mean nothing then.
  std::vector<env::Address> join;
  // In place of `id` and `cluster`: the node finds out whether to found or to join (core/node/discovery.h). The same
  // list on every node, without addresses of `join`. Needs `advertise`.
  std::vector<env::Address> founders;
  std::string rack;          // of this node; nodes of one rack fail together. Empty: as the map has it
  bool accept_loss = false;  // start although a damaged log lost data that no other node has (wal::Options)
  // The cluster secrets, which nodes prove to each other. Empty: this node accepts no other nodes. Two while one
  // replaces the other: either is accepted.
  std::vector<std::string> secrets;

  Duration election_timeout{1000ms};
  Duration heartbeat_interval{200ms};
  Duration request_timeout{5s};  // after which a client is told that there is no leader, or that the outcome is unknown
  // A client whose machine answers nothing for so long is disconnected (env::Stream::limit_silence()). 0: no limit.
  Duration client_silence{8s};
  uint32_t idle_timeout_s = 0;  // for clients that send no command; 0: none

  // The leader lease: so long after a majority has answered, a leader may serve reads without asking again. At most
  // election_timeout, and the same on all nodes; 0: the leader always asks. Safe while the monotonic clocks of any two
  // nodes differ in rate by at most drift_ppm. The default covers two clocks that chrony corrects in opposite
  // directions as fast as it can (maxslewrate, one twelfth); it shortens the lease by a fifth.
  Duration lease{0};
  uint32_t drift_ppm = 200'000;
  bool may_quiesce = true;    // idle groups become quiescent: they send nothing, and nodes watch each other instead
  bool balance = true;        // the leader of the meta group repairs, spreads, splits and balances shards by itself
  Duration lost_after{300s};  // a node that is silent for so long loses its replicas to other nodes
  uint64_t split_bytes = 8ull << 30;          // a larger shard is split
  uint64_t split_writes_per_second = 20'000;  // a busier shard is split

  // In a cluster of at most so many nodes, each connects to all others; in a larger one, only to those that it needs.
  size_t link_all_up_to = 16;

  // The next six are explained in wal::Options, replica::ReplicaConfig and raft::Config.
  size_t segment_bytes = limits::kSegmentBytes;
  size_t checkpoint_log_bytes = 64 * limits::kMiB;
  uint64_t keep_entries = 10'000;
  size_t max_append_bytes = limits::kMaxAppendBytes;
  size_t max_inflight_appends = limits::kMaxInflightAppends;
  size_t max_uncommitted_bytes = limits::kMaxUncommittedBytes;
  size_t snapshot_chunk_bytes = limits::kSnapshotChunkBytes;
  uint64_t snapshot_bytes_per_second = 256 * limits::kMiB;  // that the node sends, in all transfers together
  size_t max_memory_bytes = 0;  // the budget of the process (core/service/clients/memory.h); 0: no bound
  // Returns the memory that the process uses, and is called several times a second. `data`: the size of the
  // cache. `bound`: max_memory_bytes. Near the bound it first returns unused memory to the system. Empty: `data`
  // counts.
  std::function<size_t(size_t data, size_t bound)> process_memory;
  // These two are only shown, in INFO and the metrics. Both may be empty.
  std::function<ProcessUsage()> process_usage;
  std::function<int64_t()> certificate_expiry;  // of the TLS certificate, in seconds since the Unix epoch
  size_t max_clients = limits::kMaxClients;
  size_t max_descriptors = 0;       // open files and sockets of the process, which limits the clients, too; 0: no limit
  size_t reserved_descriptors = 0;  // of these, for parts of the process other than the node
  size_t max_buffered_bytes = limits::kMaxBufferedBytes;  // for unfinished requests on all connections
  std::string password;                                   // for a cluster that has none (user_table.h); may be empty
  bool unlock_default = false;                            // ignore the stored rules of the user `default`

  // The node judges its readiness (core/service/monitoring/health.h) and serves a status page. `mneme node` always sets
  // this.
  bool monitored = false;

  // DBSIZE, KEYS and SCAN answer for the shards that this node leads, as a master of Redis Cluster does, because
  // cluster clients add up the replies of all nodes. False: they answer for all shards.
  bool led_keyspace = false;
  std::string appear;                    // "cluster" or "standalone" (appearance.h); empty: as the cluster has it
  std::string master_name = "mymaster";  // for clients of Sentinel (core/service/admin/sentinel/sentinel.h)
  env::Address sentinel;                 // a further port, which is only a Sentinel; no host: none
  std::string unix_socket;               // a path at which clients can connect, too; empty: none
  std::string notify_keyspace_events;    // the letters of a kv::EventFilter, until CONFIG SET replaces them
  // The node gives these two to its cluster at each start (core/shard/eviction.h). Empty: the setting stays.
  std::string eviction_policy;
  std::string max_data;    // a size; without a unit: MiB
  uint32_t databases = 0;  // that the cluster should have at least

  uint32_t cluster_version = kClusterVersion;  // tests set it to play another release
  // For tests of old data: the entries with commands of clients name this version, as in the log of that release.
  // 0: the map's.
  uint32_t entry_version = 0;
  std::function<Usage()>* usage = nullptr;  // if not null, set while the node runs
  Server** server = nullptr;                // the same; null before and after
  replica::Observer* observer = nullptr;    // for simulations and tests; may be null
  Loss* loss = nullptr;                     // the same

  // Passes the result on. If it says that a file is damaged, the node ends for this `cause`.
  template <class Outcome>
  Outcome ends_for(Loss cause, Outcome result) const {
    if (loss && !result && result.error().code == ErrorCode::kCorrupt) *loss = cause;
    return result;
  }
};

}  // namespace mneme::node
