#include "core/service/admin/config/options.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/base/size.h"
#include "core/base/text.h"
#include "core/service/admin/config/commands.h"
#include "core/service/clients/request_bounds.h"

namespace mneme::node::options {

namespace {

constexpr uint64_t kMegabyte = 1'000'000;  // The minimum of several size options, so that they accept both 1M and 1Mi.

using Mistake = std::optional<std::string>;

Mistake check_rack(const Config& config) {
  if (std::ranges::any_of(config.rack, [](char c) { return c <= ' ' || c > '~'; }))
    return "must consist of printable ASCII characters without spaces";
  if (config.rack.size() <= limits::kMaxRackBytes) return std::nullopt;
  return fmt::format("has {} bytes; the limit is {}", config.rack.size(), limits::kMaxRackBytes);
}

Mistake check_client_silence(const Config& config) {
  if (config.client_silence == 0s || config.client_silence >= 2s) return std::nullopt;
  return "must be at least 2s, or 0";
}

Mistake check_appearance(const Config& config) {
  if (config.appear != "standalone" || !config.led_keyspace) return std::nullopt;
  return "standalone contradicts --keyspace led, which is for cluster clients";
}

Mistake check_master_name(const Config& config) {
  if (!config.master_name.empty() &&
      std::ranges::all_of(config.master_name, [](char c) { return c > ' ' && c <= '~'; }))
    return std::nullopt;
  return "must consist of printable ASCII characters without spaces";
}

Mistake check_unix_socket(const Config& config) {
  if (config.unix_socket.empty() || config.unix_socket.starts_with('/')) return std::nullopt;
  return "must be an absolute path, such as /run/mneme/mneme.sock";
}

Mistake check_events(const Config& config) {
  if (kv::EventFilter::parse(config.notify_keyspace_events)) return std::nullopt;
  return fmt::format("has an invalid letter. {}", kv::EventFilter::kHint);
}

Mistake set_events(std::string_view value, LiveSettings& next) {
  next.filter = kv::EventFilter::parse(value);
  if (next.filter) return std::nullopt;
  return fmt::format("Invalid event class character. {}", kv::EventFilter::kHint);
}

Mistake set_max_memory(std::string_view value, LiveSettings& next) {
  const auto bytes = parse_size(value);
  if (!bytes) return "argument must be a memory value";
  next.max_memory_bytes = *bytes;
  return std::nullopt;
}

Mistake set_eviction_policy(std::string_view value, LiveSettings& next) {
  next.eviction.policy = shard::parse_eviction_policy(value);
  if (next.eviction.policy) return std::nullopt;
  return fmt::format("argument(s) must be one of the following: {}", fmt::join(shard::kEvictionPolicies, ", "));
}

Mistake set_max_data(std::string_view value, LiveSettings& next) {
  const auto bytes = parse_size(value);
  if (!bytes) return "argument must be a memory value";
  next.eviction.max_data = *bytes;
  return std::nullopt;
}

Mistake set_databases(std::string_view value, LiveSettings& next) {
  const auto number = parse_integer(value);
  if (!number) return "argument couldn't be parsed into an integer";
  if (*number < next.databases || std::cmp_greater(*number, limits::kMaxDatabases))
    return fmt::format("argument must be between {} and {} inclusive, because the number can only rise", next.databases,
                       limits::kMaxDatabases);
  next.databases = static_cast<uint32_t>(*number);
  return std::nullopt;
}

Mistake check_max_data(const Config& config) {
  if (config.max_data.empty() || parse_size(config.max_data, limits::kMiB)) return std::nullopt;
  return "must be a size, such as 20gb, or 0";
}

// Changes only what clients are told.
Mistake set_zone(std::string_view value, LiveSettings& next) {
  next.zone = value;
  return check_rack(Config{.rack = next.zone});
}

Mistake set_password(std::string_view value, LiveSettings& next) {
  if (value.size() > kMaxPasswordBytes) return "the password is too long";
  if (value == kUnknownPassword) return "CONFIG GET shows that in place of a password that this node does not know";
  next.password = value;
  return std::nullopt;
}

template <auto kField>
Mistake set_count(std::string_view value, LiveSettings& next) {
  const auto number = parse_integer(value);
  if (!number) return "argument couldn't be parsed into an integer";
  if (*number < 0 || *number > INT32_MAX) return fmt::format("argument must be between 0 and {} inclusive", INT32_MAX);
  next.*kField = static_cast<uint32_t>(*number);
  return std::nullopt;
}

template <bool LatencySettings::* kField>
constexpr Setting yes_or_no(std::string_view name) {
  return {name,
          [](const Server& server) { return std::string(server.monitoring.latency.settings.*kField ? "yes" : "no"); },
          [](std::string_view value, LiveSettings& next) -> Mistake {
            const bool yes = equals_ignoring_case(value, "yes");
            if (!yes && !equals_ignoring_case(value, "no")) return "argument must be 'yes' or 'no'";
            next.latency.*kField = yes;
            return std::nullopt;
          }};
}

template <int64_t kLowest, int64_t LatencySettings::* kField>
constexpr Setting integer_from(std::string_view name) {
  return {name, [](const Server& server) { return std::to_string(server.monitoring.latency.settings.*kField); },
          [](std::string_view value, LiveSettings& next) -> Mistake {
            const auto number = parse_integer(value);
            if (!number) return "argument couldn't be parsed into an integer";
            if (*number < kLowest)
              return fmt::format("argument must be between {} and {} inclusive", kLowest, INT64_MAX);
            next.latency.*kField = *number;
            return std::nullopt;
          }};
}

}  // namespace

std::span<const Row> rows() {
  static const std::string drift_help = fmt::format(
      "parts per million by which the speed of two nodes' clocks may differ;\n"
      "if it differs more, reads under a lease can be stale; default: {}",
      Config().drift_ppm);
  static const std::string memory_help = fmt::format(
      "memory that the node may use, such as 512mb or 2G; below 100mb it may\n"
      "need more. Keys that do not fit are read from disk.\n"
      "Without a unit: MiB; 0: no limit; default: {} % of\n"
      "the memory of the machine, or of a lower limit of a cgroup or ulimit",
      kDefaultMemoryPercent);
  static const Row kRows[] = {
      // Membership
      {.flag = "--id",
       .value = Number<uint64_t>{&NodeFlags::id, 1, 1'000'000},
       .help = "id of this node in --cluster; needed only at the first start"},
      {.flag = "--listen",
       .value = Text{&NodeFlags::listen},
       .help = "HOST:PORT to listen on; if not given, the address in --cluster or,\n"
               "after the first start, the one that the cluster knows",
       .setting = {"bind", [](const Server& server) { return server.local.config.listen.host; }}},
      {.flag = "--advertise",
       .value = Text{&NodeFlags::advertise},
       .help = "HOST:PORT where others reach this node, if it differs from --listen;\n"
               "to change it, restart the node with the new one"},
      {.flag = "--data", .value = Folder{&NodeFlags::data}, .help = "data directory; created if it is missing"},
      {.flag = "--cluster",
       .value = List{&NodeFlags::cluster},
       .help = "1=HOST:PORT,2=HOST:PORT,...: found a cluster of these nodes; give the\n"
               "same list to each of them, and a new one if their addresses change"},
      {.flag = "--join",
       .value = List{&NodeFlags::join},
       .help = "HOST:PORT,...: join a running cluster through any of these nodes"},
      {.flag = "--founders",
       .value = List{&NodeFlags::founders},
       .help = "HOST:PORT,...: one list for all nodes, in place of --id and --cluster.\n"
               "These nodes found a cluster, others join it, and a node that has lost\n"
               "its data replaces its former self; needs --advertise"},
      {.flag = "--secret-file",
       .value = Text{&NodeFlags::secret_file},
       .help = "file with the secret that all nodes of a cluster share, from\n"
               "`mneme cluster secret`; or set MNEME_SECRET to the text of the file"},
      {.flag = "--cluster-version",
       .value = Number<uint32_t>{&Config::cluster_version, kLeastPeerClusterVersion, kClusterVersion},
       .help = "highest cluster version that this node agrees to; with that of the\n"
               "previous release, an upgrade can still be taken back"},

      // Shards
      {.flag = "--shards",
       .value = Number<uint32_t>{&NodeFlags::shards, 1, kSlots},
       .help = "number of shards of a new cluster; default: 1, or one for each founder\n"
               "if these are more than --copies. A single shard never splits by itself"},
      {.flag = "--together",
       .value = List{&NodeFlags::together},
       .help = "placement rule of a new cluster, such as 'bull:*:': keys with the same\n"
               "such prefix share a slot, which makes their transactions faster.\n"
               "May be repeated; give the same rules to each founder",
       .setting = {"together",
                   [](const Server& server) { return std::string(server.local.map.map().slot_rules().text()); }}},
      {.flag = "--copies",
       .value = Number<uint32_t>{&NodeFlags::copies, 1, limits::kMaxReplicas - 1},
       .help = "replicas of each shard of a new cluster; default: 3, as soon as the\n"
               "cluster has three nodes"},
      {.flag = "--rack",
       .value = Text{&Config::rack},
       .help = "rack or zone of this node; the replicas of a shard are spread over\n"
               "different ones",
       .check = check_rack,
       .setting = {"availability-zone", [](const Server& server) { return server.zone; }, set_zone}},
      {.flag = "--no-balance",
       .value = Switch{.field = &Config::balance, .if_given = false},
       .help = "do not repair, split and balance shards automatically; give this to\n"
               "all nodes, because any node may be elected to plan these changes"},
      {.flag = "--accept-loss",
       .value = Switch{&Config::accept_loss},
       .help = "start even if the log is damaged and no other node has the lost data:\n"
               "drop the damaged part and all that follows it, and log what is lost.\n"
               "Use this for a single start"},
      {.flag = "--lost-after",
       .value = Text{&NodeFlags::lost_after},
       .help = "replace the replicas of a node that has been silent for this long"},
      {.flag = "--split-bytes",
       .value = Size{&Config::split_bytes, 1, kMegabyte, uint64_t{1} << 50},
       .help = "split a shard that is larger, such as 256mb; without a unit: bytes"},
      {.flag = "--split-writes",
       .value = Number<uint64_t>{&Config::split_writes_per_second, 1, 1'000'000'000},
       .help = "split a shard that has more writes per second"},
      {.flag = "--snapshot-rate",
       .value = Size{&Config::snapshot_bytes_per_second, limits::kMiB, kMegabyte, uint64_t{1} << 40},
       .help = "bytes per second that this node sends to replicas that need a snapshot,\nsuch as 50mb; without a unit: "
               "MiB; exceeded if clients write faster"},

      // The process
      {.flag = "--admin",
       .value = Text{&NodeFlags::admin},
       .help = "HOST:PORT for HTTP: a status page, /metrics, /livez and /readyz. It is\n"
               "read-only and shows no keys, but has neither a password nor TLS"},
      {.flag = "--admin-names",
       .value = List{&NodeFlags::admin_names},
       .help = "NAME,...: further host names under which browsers may open that port,\n"
               "such as that of a proxy; addresses and the node's own names always work"},
      {.flag = "--io",
       .value = Choice{&NodeFlags::io, {"adaptive", "blocking", "thread", "uring"}},
       .help = "how to wait for the disk: on the main thread (blocking), on a helper\n"
               "thread (thread), with io_uring (uring), or as fits best (adaptive)"},
      {.flag = "--threads",
       .value = Number<uint32_t>{&NodeFlags::threads, 1, 1024},
       .help = "cores to use; default: all that the machine or container allows. One\n"
               "runs the commands, the others write files and, from 4 on, send replies"},
      {.flag = "--log",
       .value = Choice{&NodeFlags::log, {"debug", "info", "notice", "warn", "error"}},
       .help = "least important level to log: debug, info, notice, warn or error"},
      {.flag = "--log-format",
       .value = Choice{&NodeFlags::log_format, {"text", "json"}},
       .help = "text, or json: one object per line with time, level, area and message"},
      {.flag = "--log-probes",
       .value = List{&NodeFlags::log_probes},
       .help = "NAME,...: log each of these events, such as election_won"},
      {.flag = "--slow-turns",
       .value = Milliseconds{&NodeFlags::slow_turns, 0, 60'000},
       .help = "log what blocks the node for this many milliseconds; 0: off"},

      // Raft
      {.flag = "--election-timeout",
       .value = Milliseconds{&Config::election_timeout, 50, 60'000},
       .help = "milliseconds without a leader until a node stands for election; the\n"
               "actual time is drawn from 1 to 2 times this"},
      {.flag = "--heartbeat",
       .value = Milliseconds{&Config::heartbeat_interval, 5, 30'000},
       .help = "milliseconds between the heartbeats of a leader"},
      {.flag = "--request-timeout",
       .value = Milliseconds{&Config::request_timeout, 10, 600'000},
       .help = "milliseconds until a request without an outcome gets an error reply"},
      {.flag = "--lease",
       .value = Milliseconds{&Config::lease, 0, 60'000},
       .help = "milliseconds for which a leader may answer reads without asking a\n"
               "majority again; 0: ask for every read.\n"
               "At most --election-timeout. Both must be the same on all nodes: stop\n"
               "all nodes to change them"},
      {.flag = "--max-drift", .value = Number<uint32_t>{&NodeFlags::max_drift_ppm, 1, 900'000}, .help = drift_help},

      // Clients
      {.flag = "--max-memory",
       .value = Text{&NodeFlags::max_memory, "SIZE"},
       .help = memory_help,
       .setting = {"maxmemory", [](const Server& server) { return std::to_string(server.clients.memory.limit()); },
                   set_max_memory}},
      {.flag = "--maxmemory-policy",
       .value =
           Choice{&Config::eviction_policy, {std::begin(shard::kEvictionPolicies), std::end(shard::kEvictionPolicies)}},
       .help = "keys to delete at --max-data, and before the disks are full; set for\n"
               "the whole cluster at each start. A new cluster has noeviction",
       .setting =
           {"maxmemory-policy",
            [](const Server& server) { return std::string(shard::name_of(server.local.map.map().eviction().policy)); },
            set_eviction_policy}},
      {.flag = "--max-data",
       .value = Text{&Config::max_data, "SIZE"},
       .help = "bound on the keys and values of all shards, such as 20gb; set for the\n"
               "whole cluster at each start. Without a unit: MiB; 0: none",
       .check = check_max_data,
       .setting = {"max-data",
                   [](const Server& server) { return std::to_string(server.local.map.map().eviction().max_data); },
                   set_max_data}},
      {.flag = "--databases",
       .value = Number<uint32_t>{&Config::databases, limits::kDatabases, limits::kMaxDatabases},
       .help = "number of databases for SELECT; raises that of the whole cluster at\n"
               "each start, and never lowers it. A new cluster has 16",
       .setting = {"databases", [](const Server& server) { return std::to_string(server.local.databases()); },
                   set_databases}},
      {.flag = "--max-clients",
       .value = Number<uint64_t>{&Config::max_clients, 1, 1'000'000},
       .help = "limit of client connections; the limit of open files may lower it",
       .setting = {"maxclients", [](const Server& server) { return std::to_string(server.clients.table.places()); }}},
      {.flag = "--client-silence",
       .value = Milliseconds{&Config::client_silence, 0, 3'600'000},
       .help = "milliseconds until a client is disconnected whose machine answers no\n"
               "packet; idle and slow clients stay; 0: leave that to the kernel",
       .check = check_client_silence},
      {.flag = "--idle-timeout",
       .value = Number<uint32_t>{&Config::idle_timeout_s, 0, INT32_MAX},
       .help = "seconds until a client that sends no command is disconnected, unless it\n"
               "is blocked or subscribed; 0: never",
       .setting = {"timeout", [](const Server& server) { return std::to_string(server.clients.idle.timeout_s()); },
                   set_count<&LiveSettings::idle_timeout_s>}},
      {.flag = "--requirepass",
       .value = Text{&Config::password},
       .help = "password for clients, which the whole cluster gets unless it has one;\n"
               "--password-file is safer, because shells keep their command lines",
       .setting = {"requirepass", [](const Server& server) { return server.clients.access.users.shown_password(); },
                   set_password}},
      {.flag = "--password-file",
       .value = Text{&NodeFlags::password_file},
       .help = "file with that password as its only line"},
      {.flag = "--unlock-default",
       .value = Switch{&Config::unlock_default},
       .help = "if you are locked out: give the user 'default' all permissions on\n"
               "this node, with the node's own password"},
      {.flag = "--no-auth",
       .value = Switch{&NodeFlags::no_auth},
       .help = "allow clients on other machines without a password"},
      {.flag = "--tls-cert",
       .value = Text{&NodeFlags::tls_certificate},
       .help = "PEM file with this node's certificate; turns on TLS for clients and\n"
               "peers. Loaded again when it changes, and on SIGHUP"},
      {.flag = "--tls-key",
       .value = Text{&NodeFlags::tls_key},
       .help = "PEM file with its key, unless that is in --tls-cert"},
      {.flag = "--tls-ca",
       .value = Text{&NodeFlags::tls_authority},
       .help = "PEM file with the authorities that vouch for peers and clients;\n"
               "default: those of the system"},
      {.flag = "--tls-client-certs",
       .value = Switch{&NodeFlags::tls_client_certs},
       .help = "accept only clients with a certificate from --tls-ca"},
      {.flag = "--tls-mode",
       .value = Choice{&NodeFlags::tls_mode, {"allow", "prefer", "require"}},
       .help = "to turn TLS on node by node: allow (accept plain connections, too, and\n"
               "make plain ones), then prefer (accept both), then require"},
      {.flag = "--notify-keyspace-events",
       .value = Text{&Config::notify_keyspace_events},
       .help = "keyspace events to publish, in Redis's letters, such as Ex",
       .check = check_events,
       .setting = {"notify-keyspace-events",
                   [](const Server& server) { return server.notify.channels.notifier.filter().text(); }, set_events}},
      {.flag = "--keyspace",
       .value = Either{&Config::led_keyspace, "all", "led"},
       .help = "shards that DBSIZE, KEYS and SCAN cover: all, or those that this node\n"
               "leads (led), for cluster clients that add up the replies of all nodes"},
      {.flag = "--appear",
       .value = Choice{&Config::appear, {"cluster", "standalone"}},
       .help = "what INFO, HELLO and CLUSTER say of several nodes or shards; set for\n"
               "the whole cluster at each start. A cluster that is founded with one\n"
               "shard is standalone, with which CLIENT LIST and KILL cover all nodes",
       .check = check_appearance},
      {.flag = "--master-name",
       .value = Text{&Config::master_name},
       .help = "name for which clients of Sentinel ask; the same on all nodes",
       .check = check_master_name},
      {.flag = "--sentinel",
       .value = Text{&NodeFlags::sentinel},
       .help = "HOST:PORT that is only a Sentinel, for clients that check roles; with\n"
               "it, INFO and HELLO call all nodes but one replicas"},
      {.flag = "--unixsocket",
       .value = Text{&Config::unix_socket, "PATH"},
       .help = "Unix socket at which clients can connect, too, without TLS",
       .check = check_unix_socket},
      {.flag = "--unixsocketperm",
       .value = Choice{&NodeFlags::unix_socket_mode, {"600", "660", "666", "700", "770", "777"}},
       .help = "who may use that socket: the node's user (600 or 700), also its group\n"
               "(660 or 770), or all (666 or 777)"},

      // The log
      {.flag = "--segment",
       .value = Size{&Config::segment_bytes, limits::kMiB, kMegabyte, limits::kSegmentBytes, limits::kMiB},
       .help = "size of a segment of the write-ahead log, rounded up to whole MiB;\nwithout a unit: MiB"},
      {.flag = "--checkpoint",
       .value = Size{&Config::checkpoint_log_bytes, limits::kMiB, kMegabyte, 1'000'000 * limits::kMiB},
       .help = "log that a replica applies before it takes a checkpoint, such as\n64mb; without a unit: MiB"},

      // COMMANDLOG, SLOWLOG and LATENCY
      {.setting = integer_from<-1, &LatencySettings::slower_than_us>("commandlog-execution-slower-than")},
      {.setting = integer_from<0, &LatencySettings::slow_log_length>("commandlog-slow-execution-max-len")},
      {.setting = integer_from<-1, &LatencySettings::request_larger_than>("commandlog-request-larger-than")},
      {.setting = integer_from<0, &LatencySettings::large_requests_length>("commandlog-large-request-max-len")},
      {.setting = integer_from<-1, &LatencySettings::reply_larger_than>("commandlog-reply-larger-than")},
      {.setting = integer_from<0, &LatencySettings::large_replies_length>("commandlog-large-reply-max-len")},
      {.setting = yes_or_no<&LatencySettings::is_tracking>("latency-tracking")},
      {.setting = integer_from<0, &LatencySettings::threshold_ms>("latency-monitor-threshold")},
      {.setting = integer_from<-1, &LatencySettings::slower_than_us>("slowlog-log-slower-than")},
      {.setting = integer_from<0, &LatencySettings::slow_log_length>("slowlog-max-len")},

      // Parameters of Redis that clients and tools ask for
      {.setting = {"appendfsync", [](const Server&) { return std::string("always"); }}},
      {.setting = {"appendonly", [](const Server&) { return std::string("yes"); }}},
      {.setting = {"daemonize", [](const Server&) { return std::string("no"); }}},
      {.setting = {"dir", [](const Server&) { return std::string("."); }}},
      {.setting = {"port", [](const Server& server) { return std::to_string(server.local.config.listen.port); }}},
      {.setting =
           {"proto-max-bulk-len",
            [](const Server& server) { return std::to_string(request_bounds(server.local).command.string_bytes); }}},
      {.setting = {"tracking-table-max-keys",
                   [](const Server& server) { return std::to_string(server.notify.tracker.max_keys()); },
                   set_count<&LiveSettings::tracked_keys>}},
  };
  return kRows;
}

}  // namespace mneme::node::options
