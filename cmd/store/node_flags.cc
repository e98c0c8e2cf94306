#include "cmd/store/node_flags.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cmd/common/flags.h"
#include "cmd/common/local_path.h"
#include "cmd/store/observe/json_errors.h"
#include "core/base/hash.h"

namespace mneme::cmd {

namespace {

constexpr uint64_t kMegabyte = 1'000'000;      // the least size of several options, so that they take both 1M and 1Mi
constexpr uint32_t kOldestClusterVersion = 2;  // releases of version 1 cannot open a data directory of this one

// --help lists the options in the order of these functions.

void add_membership_options(CLI::App& app, NodeFlags& flags) {
  app.add_option("--id", flags.id, "id of this node in --cluster; needed only at the first start")
      ->check(CLI::Range(1, 1'000'000));
  app.add_option("--listen", flags.listen,
                 "HOST:PORT to listen on; if not given, the address in --cluster or,\n"
                 "after the first start, the one that the cluster knows")
      ->capture_default_str();
  app.add_option("--advertise", flags.advertise,
                 "HOST:PORT where others reach this node, if it differs from --listen;\n"
                 "to change it, restart the node with the new one");
  app.add_option("--data", flags.data, "data directory; created if it is missing")
      ->check(local_path())
      ->capture_default_str();
  app.add_option("--cluster", flags.cluster,
                 "1=HOST:PORT,2=HOST:PORT,...: found a cluster of these nodes; give the\n"
                 "same list to each of them, and a new one if their addresses change");
  app.add_option("--join", flags.join, "HOST:PORT,...: join a running cluster through any of these nodes");
  app.add_option("--founders", flags.founders,
                 "HOST:PORT,...: one list for all nodes, in place of --id and --cluster.\n"
                 "These nodes found a cluster, others join it, and a node that has lost\n"
                 "its data replaces its former self; needs --advertise");
  app.add_option("--secret-file", flags.secret_file,
                 "file with the secret that all nodes of a cluster share, from\n"
                 "`mneme cluster secret`; or set MNEME_SECRET to the text of the file");
  app.add_option("--cluster-version", flags.cluster_version,
                 "highest cluster version that this node agrees to; with that of the\n"
                 "previous release, an upgrade can still be taken back")
      ->check(CLI::Range(kOldestClusterVersion, node::kClusterVersion))
      ->capture_default_str();
}

void add_shard_options(CLI::App& app, NodeFlags& flags) {
  app.add_option("--shards", flags.shards,
                 "number of shards of a new cluster; default: 16 with --cluster or\n"
                 "--founders, else 1. A single shard takes any keys together, and never\n"
                 "splits by itself")
      ->check(CLI::Range(uint32_t{1}, uint32_t{kSlots}));
  app.add_option("--copies", flags.copies,
                 "replicas of each shard of a new cluster; default: 3, or the number of\n"
                 "nodes if that is less")
      ->check(CLI::Range(size_t{1}, limits::kMaxReplicas - 1));
  app.add_option("--rack", flags.rack, "rack of a node that joins; nodes of the same rack may fail together");
  app.add_flag("--no-balance", flags.no_balance,
               "do not repair, split and balance shards automatically; give this to\n"
               "all nodes, because any node may be elected to plan these changes");
  app.add_flag("--accept-loss", flags.accept_loss,
               "start even if the log is damaged and no other node has the lost data:\n"
               "drop the damaged part and all that follows it, and log what is lost.\n"
               "Use this for a single start");
  app.add_option("--lost-after", flags.lost_after, "replace the replicas of a node that has been silent for this long")
      ->capture_default_str();
  add_size(app, "--split-bytes", flags.split_bytes, {1, kMegabyte, uint64_t{1} << 50},
           "split a shard that is larger, such as 256mb; without a unit: bytes");
  app.add_option("--split-writes", flags.split_writes, "split a shard that has more writes per second")
      ->check(CLI::Range(uint64_t{1}, uint64_t{1'000'000'000}))
      ->capture_default_str();
  add_size(
      app, "--snapshot-rate", flags.snapshot_bytes_per_second, {limits::kMiB, kMegabyte, uint64_t{1} << 40},
      "bytes per second that this node sends to replicas that need a snapshot,\nsuch as 50mb; without a unit: MiB");
}

void add_process_options(CLI::App& app, NodeFlags& flags) {
  app.add_option("--admin", flags.admin,
                 "HOST:PORT for HTTP: a status page, /metrics, /livez and /readyz. It is\n"
                 "read-only and shows no keys, but has neither a password nor TLS");
  app.add_option("--io", flags.io,
                 "how to wait for the disk: on the main thread (blocking), on a helper\n"
                 "thread (thread), with io_uring (uring), or as fits best (adaptive)")
      ->check(one_of({"adaptive", "blocking", "thread", "uring"}))
      ->capture_default_str();
  app.add_option("--log", flags.log, "least important level to log: debug, info, notice, warn or error")
      ->check(one_of({"debug", "info", "notice", "warn", "error"}))
      ->capture_default_str();
  app.add_option("--log-format", flags.log_format,
                 "text, or json: one object per line with time, level, area and message")
      ->check(one_of({"text", "json"}))
      ->each([](const std::string& format) {
        if (format == "json") report_errors_as_json();
      })
      ->capture_default_str();
  app.add_option("--log-probes", flags.log_probes, "NAME,...: log each of these events, such as election_won");
  app.add_option("--slow-turns", flags.slow_turns_ms, "log what blocks the node for this many milliseconds; 0: off")
      ->transform(as_milliseconds())
      ->check(CLI::Range(0, 60'000))
      ->capture_default_str();
}

void add_raft_options(CLI::App& app, NodeFlags& flags) {
  app.add_option("--election-timeout", flags.election_timeout_ms,
                 "milliseconds without a leader until a node stands for election; the\n"
                 "actual time is drawn from 1 to 2 times this")
      ->transform(as_milliseconds())
      ->check(CLI::Range(50, 60'000))
      ->capture_default_str();
  app.add_option("--heartbeat", flags.heartbeat_ms, "milliseconds between the heartbeats of a leader")
      ->transform(as_milliseconds())
      ->check(CLI::Range(5, 30'000))
      ->capture_default_str();
  app.add_option("--request-timeout", flags.request_timeout_ms,
                 "milliseconds until a request without an outcome gets an error reply")
      ->transform(as_milliseconds())
      ->check(CLI::Range(10, 600'000))
      ->capture_default_str();
  app.add_option("--lease", flags.lease_ms,
                 "milliseconds for which a leader may answer reads without asking a\n"
                 "majority again; 0: ask for every read.\n"
                 "At most --election-timeout. Both must be the same on all nodes: stop\n"
                 "all nodes to change them")
      ->transform(as_milliseconds())
      ->check(CLI::Range(0, 60'000))
      ->capture_default_str();
  app.add_option("--max-drift", flags.max_drift_ppm,
                 fmt::format("parts per million by which the speed of two nodes' clocks may differ;\n"
                             "if it differs more, reads under a lease can be stale; default: {}",
                             node::Config().drift_ppm))
      ->check(CLI::Range(1, 900'000));
}

void add_client_options(CLI::App& app, NodeFlags& flags) {
  app.add_option("--max-memory", flags.max_memory,
                 fmt::format("memory that the node may use, such as 512mb or 2G; below 100mb it may\n"
                             "need more. Keys that do not fit are read from disk, and a collection\n"
                             "may take a quarter. Without a unit: MiB; 0: no limit; default: {} % of\n"
                             "the memory of the machine, or of a lower limit of a cgroup or ulimit",
                             kDefaultMemoryPercent))
      ->type_name("SIZE");
  app.add_option("--max-clients", flags.max_clients,
                 "limit of client connections; the limit of open files may lower it")
      ->check(CLI::Range(1, 1'000'000))
      ->capture_default_str();
  app.add_option("--client-silence", flags.client_silence_ms,
                 "milliseconds until a client is disconnected whose machine answers no\n"
                 "packet; idle and slow clients stay; 0: leave that to the kernel")
      ->transform(as_milliseconds())
      ->check(CLI::Range(0, 3'600'000))
      ->capture_default_str();
  app.add_option("--requirepass", flags.password,
                 "password that clients must give; --password-file is safer, because\n"
                 "other users can see the command line");
  app.add_option("--password-file", flags.password_file, "file with that password in its first line");
  app.add_flag("--unlock-default", flags.unlock_default,
               "if you are locked out: give the user 'default' all permissions on\n"
               "this node, with the node's own password");
  app.add_flag("--no-auth", flags.no_auth, "allow clients on other machines without a password");
  add_tls_options(app, flags.tls);
  app.add_option("--notify-keyspace-events", flags.events,
                 "keyspace events to publish, in Redis's letters, such as Ex");
  app.add_option("--keyspace", flags.keyspace,
                 "shards that DBSIZE, KEYS and SCAN cover: all, or those that this node\n"
                 "leads (led), for cluster clients that add up the replies of all nodes")
      ->check(one_of({"all", "led"}))
      ->capture_default_str();
}

void add_log_options(CLI::App& app, NodeFlags& flags) {
  add_size(app, "--segment", flags.segment_bytes, {limits::kMiB, kMegabyte, limits::kSegmentBytes},
           "size of a segment of the write-ahead log, rounded up to whole MiB;\nwithout a unit: MiB");
  add_size(app, "--checkpoint", flags.checkpoint_bytes, {limits::kMiB, kMegabyte, 1'000'000 * limits::kMiB},
           "log that a replica applies before it takes a checkpoint, such as\n64mb; without a unit: MiB");
}

}  // namespace

void add_node_options(CLI::App& app, NodeFlags& flags) {
  add_membership_options(app, flags);
  add_shard_options(app, flags);
  add_process_options(app, flags);
  add_raft_options(app, flags);
  add_client_options(app, flags);
  add_log_options(app, flags);
}

bool has_empty_entry(const std::vector<std::string>& list) {
  std::string all = fmt::format(",{}", fmt::join(list, ""));
  std::erase(all, ' ');
  return all.contains(",,");
}

}  // namespace mneme::cmd
