// mneme node: runs a node on real sockets and files. Its configuration comes from flags, environment variables and a
// TOML file.
#include "core/node/node.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <optional>

#include "cmd/common/child_program.h"
#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/process.h"
#include "cmd/heap/node_heap.h"
#include "cmd/input/values.h"
#include "cmd/store/admin/admin_port.h"
#include "cmd/store/deploy/btrfs.h"
#include "cmd/store/deploy/founders.h"
#include "cmd/store/deploy/systemd.h"
#include "cmd/store/node_flags.h"
#include "cmd/store/observe/process_usage.h"
#include "cmd/store/private_directory.h"
#include "cmd/store/secret.h"
#include "cmd/store/sub_commands.h"
#include "cmd/store/tls/node_tls.h"
#include "core/base/hash.h"
#include "core/cluster/address.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/fiber/scope.h"
#include "core/node/data_directory.h"
#include "core/store/probes.h"
#include "core/store/tuning.h"
#include "disk/real_disk.h"
#include "net/address.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/tcp.h"
#include "net/threads.h"
#include "net/trace.h"
#include "net/turn_watch.h"

namespace mneme::cmd {

namespace {

using node::NodeFlags;

constexpr int64_t kPpm = 1'000'000;
constexpr size_t kLeastThreadsForCarriers = 4;  // with fewer, they would only take the reactor's core
constexpr size_t kMaxCarriers = 4;              // so many move more requests than a reactor executes
// Bounded, so that a mistyped address ends in an error. A supervisor restarts the node, which then waits again.
constexpr Duration kLateAddressWait = 30s;

// Parses the list "1=HOST:PORT,2=HOST:PORT". Returns the members sorted by id.
Result<std::vector<node::Member>> parse_cluster(const std::vector<std::string>& arguments) {
  if (has_empty_entry(arguments)) return fail(ErrorCode::kInvalid, "--cluster has an empty entry before a comma");
  std::vector<node::Member> members;
  for (const std::string& item : split_list(arguments)) {
    const std::string_view one = item;
    const size_t equals = one.find('=');
    uint64_t id = 0;
    for (char c : one.substr(0, std::min(equals, one.size()))) {
      if (c < '0' || c > '9' || id > 1'000'000) {
        id = 0;
        break;
      }
      id = id * 10 + static_cast<uint64_t>(c - '0');
    }
    if (equals == std::string_view::npos || id == 0)
      return fail(ErrorCode::kInvalid,
                  fmt::format("--cluster: '{}' is not ID=HOST:PORT, where ID is a number from 1 on", one));
    env::Address address = TRY(parse_address_of("--cluster", one.substr(equals + 1)));
    members.push_back({NodeId(id), std::move(address)});
  }
  std::sort(members.begin(), members.end(), [](auto& a, auto& b) { return a.id < b.id; });
  for (size_t i = 1; i < members.size(); ++i)
    if (members[i].id == members[i - 1].id)
      return fail(ErrorCode::kInvalid, fmt::format("--cluster names node {} twice", members[i].id.value));
  for (size_t i = 1; i < members.size(); ++i)
    for (size_t j = 0; j < i; ++j)
      if (members[i].address == members[j].address)
        return fail(ErrorCode::kInvalid,
                    fmt::format("--cluster gives nodes {} and {} the same address {}", members[j].id.value,
                                members[i].id.value, env::to_string(members[i].address)));
  if (members.size() > limits::kMaxGroupReplicas)
    return fail(ErrorCode::kInvalid,
                fmt::format("--cluster names {} nodes; the limit is {}", members.size(), limits::kMaxGroupReplicas));
  return members;
}

int exit_for(const Error& error) {
  switch (error.code) {
    case ErrorCode::kBusy:
    case ErrorCode::kUnavailable:
    case ErrorCode::kTimeout: return kUnavailable;
    case ErrorCode::kIo:
    case ErrorCode::kNoSpace:
    case ErrorCode::kCorrupt: return kIo;
    default: return kConfiguration;
  }
}

std::unexpected<Error> impossible(std::string sentence) { return fail(ErrorCode::kInvalid, std::move(sentence)); }

// Checks that a lease is safe and useful. Voters elect no other leader for an election timeout after a heartbeat, so a
// lease must not be longer. Heartbeats must renew it before it ends.
Result<void> check_lease(const NodeFlags& flags) {
  const int64_t lease_ms = flags.config.lease / 1ms;
  const int64_t election_timeout_ms = flags.config.election_timeout / 1ms;
  const int64_t heartbeat_ms = flags.config.heartbeat_interval / 1ms;
  if (lease_ms == 0) {
    if (flags.max_drift_ppm)
      return impossible("--max-drift applies only to leases; give --lease MS too, or leave it out");
    return {};
  }
  if (lease_ms > election_timeout_ms)
    return impossible(fmt::format(
        "--lease {} is longer than --election-timeout {}, after which voters may elect another leader; make it shorter",
        lease_ms, election_timeout_ms));
  const int64_t drift = flags.max_drift_ppm ? flags.max_drift_ppm : node::Config().drift_ppm;
  const int64_t lasts_us = lease_ms * (kPpm - drift) / 1000;
  if (lasts_us <= heartbeat_ms * 1000)
    return impossible(fmt::format(
        "--lease {} lasts {}.{:03} ms if clocks differ by --max-drift {} ppm, so it ends before the next heartbeat "
        "(--heartbeat {}) renews it; make it longer",
        lease_ms, lasts_us / 1000, lasts_us % 1000, drift, heartbeat_ms));
  return {};
}

// Refuses unspecified addresses such as 0.0.0.0 where other nodes need an address to connect to.
Result<void> check_reachable(const node::Config& config) {
  if (!config.advertise.host.empty() && node::is_unspecified(config.advertise))
    return impossible(fmt::format(
        "--advertise {} is not an address that others can connect to; give a host name or IP address of this machine",
        to_string(config.advertise)));
  for (const node::Member& member : config.cluster)
    if (node::is_unspecified(member.address))
      return impossible(fmt::format(
          "--cluster gives node {} the address {}, to which others cannot connect; give one that they can reach, and "
          "add --listen {}",
          member.id.value, to_string(member.address), to_string(member.address)));
  return {};
}

// Returns the limit in bytes for the argument of --max-memory; 0: none.
Result<uint64_t> memory_limit(const std::string& text) {
  constexpr uint64_t kLargestMiB = 1'000'000'000;
  constexpr uint64_t kLooksLikeBytes = 1'000'000;  // Redis counts a number without a unit in bytes
  const uint64_t machine = memory_of_machine();
  if (text.empty()) return machine / 100 * node::kDefaultMemoryPercent;
  const auto bytes = parse_size_within(text, {limits::kMiB, 0, kLargestMiB * limits::kMiB});
  if (!bytes) return impossible("--max-memory: " + bytes.error().message);
  if (machine == 0 || *bytes <= machine) return *bytes;
  const std::string excess = fmt::format("--max-memory {} is {}, but the machine, a cgroup or ulimit allows only {}",
                                         without_blanks(text), format_size(*bytes), format_size(machine));
  if (is_bare_number(text) && *bytes >= kLooksLikeBytes * limits::kMiB)
    return impossible(fmt::format("{}: a number without a unit counts MiB; write {}b for bytes, or 0 for no limit",
                                  excess, *bytes / limits::kMiB));
  warn(excess + ", so the node may be killed before it evicts keys from memory");
  return *bytes;
}

// Checks flags that depend on each other.
Result<void> check_combinations(const NodeFlags& flags, const node::Config& config) {
  const bool only_joins = !config.join.empty() && config.founders.empty();
  if (only_joins) {
    if (!config.cluster.empty())
      return impossible("--cluster founds a new cluster and --join joins a running one; give only one of them");
    if (flags.id) return impossible("the cluster assigns the id of a node that joins; leave out --id");
    if (flags.shards || flags.copies)
      return impossible("--shards and --copies apply only when a cluster is founded; leave them out with --join");
    if (!flags.together.empty())
      return impossible("a node that joins gets the placement rules from its cluster; leave out --together");
  }
  const size_t founders = std::max<size_t>({config.cluster.size(), config.founders.size(), 1});
  if (flags.copies > founders && !only_joins)
    return impossible(fmt::format(
        "{} founding node{} cannot hold {} replicas of each shard; add nodes to {}, or leave out "
        "--copies, and the cluster gets three replicas as nodes join",
        founders, founders == 1 ? "" : "s", flags.copies, config.founders.empty() ? "--cluster" : "--founders"));
  if (config.heartbeat_interval * 2 > config.election_timeout)
    return impossible("--heartbeat must be at most half of --election-timeout");
  TRY(check_tls_flags(flags));
  return check_lease(flags);
}

// Refuses to listen beyond loopback without a password, unless --no-auth allows it. A name may resolve only later, or
// differently, so the caller repeats the check with the address that was bound.
Result<void> check_access(const NodeFlags& flags, const node::Config& config, const env::Address& address) {
  const bool needs_certificate = flags.tls_client_certs && flags.tls_mode == "require";
  if (!config.password.empty() || flags.no_auth || needs_certificate || net::is_loopback(address).value_or(true))
    return {};
  return impossible(
      fmt::format("without a password, anyone who can connect to {} could read and change all data; set one with "
                  "--password-file, listen on 127.0.0.1, or allow this with --no-auth",
                  env::to_string(address)));
}

Result<shard::SlotRules> placement_rules(const NodeFlags& flags) {
  auto rules = shard::SlotRules::parse(fmt::to_string(fmt::join(split_list(flags.together), ",")));
  if (!rules) return impossible(fmt::format("--together: {}", rules.error().message));
  return rules;
}

// While every node holds all keys, more shards store no more, and only cost time.
uint32_t default_shards(const node::Config& config) {
  const auto founders = static_cast<uint32_t>(std::max(config.cluster.size(), config.founders.size()));
  return founders > config.replication_factor ? founders : 1;
}

// Makes the configuration from the flags. complete() adds later what depends on the data directory. All errors are
// usage errors.
Result<node::Config> make_config(const NodeFlags& flags) {
  node::Config config = flags.config;
  config.id = NodeId(flags.id);
  config.cluster = TRY(parse_cluster(flags.cluster));
  for (const std::string& text : split_list(flags.join)) config.join.push_back(TRY(parse_address_of("--join", text)));
  if (config.join.empty() && !flags.join.empty()) return impossible("--join names no node; write HOST:PORT");
  if (!flags.advertise.empty()) config.advertise = TRY(parse_address_of("--advertise", flags.advertise));
  TRY(take_founders(flags, config));
  TRY(check_combinations(flags, config));
  TRY(check_reachable(config));
  auto lost_after = parse_duration(flags.lost_after);
  if (!lost_after) return impossible(fmt::format("--lost-after: {}", lost_after.error().message));
  config.lost_after = Duration(*lost_after);
  if (flags.max_drift_ppm) config.drift_ppm = flags.max_drift_ppm;
  if (config.lost_after < 5 * config.election_timeout)
    return impossible("--lost-after must be at least 5 times --election-timeout");
  if (flags.copies) config.replication_factor = flags.copies;
  config.shards = flags.shards ? flags.shards : default_shards(config);
  config.together = TRY(placement_rules(flags));
  config.wants_one_shard = flags.shards == 1;
  config.max_memory_bytes = TRY(memory_limit(flags.max_memory));
  config.process_memory = [](size_t, size_t bound) { return process_memory(bound); };
  config.monitored = true;
  config.process_usage = process_usage;
  avoid_allocator_pauses();
  NodeHeap::use_in_process();
  config.max_descriptors = raise_descriptor_limit();
  TRY(check_node_options(config));
  config.password = TRY(take_password(flags.config.password, flags.password_file));
  return config;
}

// This node's entry in --cluster; null if there is none.
const node::Member* named_in(const node::Config& config) {
  for (const node::Member& member : config.cluster)
    if (member.id == config.id) return &member;
  return nullptr;
}

// Sets the address to listen on: --listen if it was given, else this node's address in --cluster, else the default.
Result<void> take_address(const NodeFlags& flags, bool listen_given, node::Config& config) {
  const node::Member* self = named_in(config);
  if (!config.cluster.empty() && config.id && !self)
    return impossible(
        fmt::format("--cluster does not name this node; add {}=HOST:PORT or give another --id", config.id.value));
  if (self && !listen_given) {
    config.listen = self->address;
    return {};
  }
  config.listen = TRY(parse_address_of("--listen", flags.listen));
  return {};
}

void keep_giving_back(Env& env, NodeHeap& heap) {
  for (;;) env.clock.sleep_for(env.scheduler, heap.give_back_some() ? 1ms : 100ms);
}

// Takes from the data directory what the flags do not say: the node's id, and the address to listen on, which the copy
// of the shard map has. Ignores damaged files, because run_node() reports them. Suspends.
Result<void> complete(const NodeFlags& flags, bool listen_given, Env& env, node::Config& config) {
  const auto identity = node::load_identity(env.disk);
  if (!identity) return {};
  if (!config.id) config.id = identity->node;
  // A founder needs that number to make a lost file `map` again, and the default depends on the release.
  if (const uint32_t shards = flags.shards ? 0 : node::founding_shards(*identity, config)) config.shards = shards;
  TRY(take_address(flags, listen_given, config));
  node::MapCache map(env);
  if (listen_given || !config.cluster.empty() || !map.load()) return {};
  if (const shard::Node* own = map.map().node(identity->node))
    if (auto address = env::parse_address(own->peer_address)) config.listen = std::move(*address);
  return {};
}

Result<void> take_sentinel_address(const NodeFlags& flags, node::Config& config) {
  if (flags.sentinel.empty()) return {};
  config.sentinel = TRY(parse_address_of("--sentinel", flags.sentinel));
  if (config.sentinel.port == 0 || config.sentinel == config.listen || flags.sentinel == flags.admin)
    return impossible("--sentinel needs a port of its own, such as 26379");
  return check_access(flags, config, config.sentinel);
}

// False also if the directory cannot be read, which open_disk() reports.
bool lacks_identity(const std::string& data) {
  return std::ranges::all_of(std::array{"/identity", "/identity-copy"}, [&](const char* file) {
    std::error_code unreadable;
    return !std::filesystem::exists(data + file, unreadable) && !unreadable;
  });
}

// Makes the configuration and checks all that does not depend on the data directory. All errors are usage errors.
Result<node::Config> make_checked_config(const NodeFlags& flags, bool listen_given) {
  node::Config config = TRY(make_config(flags));
  TRY(take_address(flags, listen_given, config));
  if (!config.join.empty() && config.advertise.host.empty() && node::is_unspecified(config.listen))
    return impossible(
        fmt::format("other nodes cannot connect to {}; add --advertise HOST:PORT with an address that they can reach",
                    to_string(config.listen)));
  if (!flags.admin.empty() && TRY(parse_address_of("--admin", flags.admin)) == config.listen && config.listen.port != 0)
    return impossible("--admin has the address on which the node listens for clients; give it a port of its own");
  TRY(check_access(flags, config, config.listen));
  TRY(take_sentinel_address(flags, config));
  if (!config.id && !config.cluster.empty() && lacks_identity(flags.data))
    return impossible(
        "--id is needed at the first start, while the data directory has no file identity; give the id that this node "
        "has in --cluster");
  return config;
}

Result<void> open_admin_port(AdminPort& admin, env::Network& tcp, const NodeFlags& flags, node::Config& config) {
  if (flags.admin.empty()) return {};
  const auto opened = admin.open(tcp, TRY(parse_address_of("--admin", flags.admin)), config);
  if (!opened) return fail(opened.error().code, "--admin: " + opened.error().message);
  return {};
}

// Runs the node until it ends by itself or by signals: the first one asks for an orderly end, and the second one ends
// the node at once. Returns the exit code. Suspends.
int run_until_signal(Env& env, net::EventLoop& loop, net::StderrTrace& trace, node::Config& config,
                     const NodeFlags& flags, NodeTls& tls, env::Network& tcp) {
  AdminPort admin(env, split_list(flags.admin_names));
  node::Ending ending(env.scheduler);
  std::string access = flags.uses_tls() ? " --tls" : "";
  if (flags.uses_tls() && !flags.tls_authority.empty()) access += " --cacert " + shell_word(flags.tls_authority);
  if (!config.password.empty()) access += " --askpass";
  auto say_address = [&](const env::Address& address) {
    const std::string name = config.id                                        ? fmt::format("node {}", config.id.value)
                             : config.join.empty() && config.founders.empty() ? std::string("node 1")
                                                                              : std::string("a new node");
    const bool is_default =
        address.host == "127.0.0.1" || address.host == "localhost" || address.host == "0.0.0.0" || address.host == "::";
    trace.say(fmt::format("{} listens on {}, data in {}; try: redis-cli {}-p {}{}", name, env::to_string(address),
                          flags.data, is_default ? "" : fmt::format("-h {} ", address.host), address.port, access));
  };
  Result<void> allowed;
  bool has_node = false;  // false while the admin port waits for its address
  const auto ended = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    loop.on_signals({SIGTERM, SIGINT, SIGHUP}, [&](int signal) {
      if (signal == SIGHUP) return tls.ask_to_reload();
      if (ending.asked() || !has_node) scope.cancel();
      report_stopping_to_systemd();
      ending.ask();
    });
    TRY(open_admin_port(admin, tcp, flags, config));
    has_node = true;
    auto listening = [&](const env::Address& bound) {
      allowed = check_access(flags, config, bound);
      if (allowed && !flags.sentinel.empty()) allowed = check_access(flags, config, config.sentinel);
      if (!allowed) return scope.cancel();
      if (const auto mode = static_cast<mode_t>(std::stoi(flags.unix_socket_mode, nullptr, 8));
          !config.unix_socket.empty() && ::chmod(config.unix_socket.c_str(), mode) != 0)
        env::log(env.trace, env::Level::kWarn, "node", "cannot apply --unixsocketperm to {}", config.unix_socket);
      say_address(bound);
      scope.spawn_daemon("systemd", [&] { report_to_systemd(*config.server); });
    };
    scope.spawn_daemon("admin", [&] { return admin.run(); });
    if (NodeHeap::of_process != nullptr)
      scope.spawn_daemon("slabs", [&] { keep_giving_back(env, *NodeHeap::of_process); });
    scope.spawn_daemon("tls", [&] { tls.watch(); });
    scope.spawn("node", [&, listening] { return node::run_node(env, config, listening, &ending); });
    return {};
  });
  if (!allowed) return complain(kUsage, allowed.error().message);
  return ended ? kOk : complain(exit_for(ended.error()), ended.error().message);
}

int run_node(NodeFlags flags, bool listen_given) {
  make_robust();
  if (!listen_given && !flags.advertise.empty()) {
    flags.listen = flags.advertise;
    listen_given = true;
  }
  auto made = make_checked_config(flags, listen_given);
  if (!made) return complain(kUsage, made.error().message);
  node::Config config = std::move(*made);
  auto secrets = take_secrets(flags.secret_file);
  if (!secrets) return complain(exit_for(secrets.error()), secrets.error().message);
  config.secrets = std::move(*secrets);
  if (config.secrets.empty() && (config.cluster.size() > 1 || !config.join.empty() || !config.founders.empty()))
    return complain(kUsage, node::kSecretNeeded);

  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  const size_t threads = flags.threads != 0 ? flags.threads : usable_cores();
  const size_t carriers = threads < kLeastThreadsForCarriers ? 0 : std::min(threads / 2, kMaxCarriers);
  const net::ThreadWorkers workers(loop, threads - carriers - 1);
  net::TcpNetwork network(loop, carriers);
  net::SystemRandom random;
  net::StderrTrace trace(loop, net::level_named(flags.log),
                         flags.log_format == "json" ? net::LogFormat::kJson : net::LogFormat::kText);
  network.wait_for_late_addresses(trace, kLateAddressWait);
  for (const std::string& name : split_list(flags.log_probes)) {
    const auto probe = std::ranges::find(kCoreProbes, name, [](Probe one) { return name_of(one); });
    if (probe == kCoreProbes.end()) return complain(kUsage, fmt::format("--log-probes: there is no probe '{}'", name));
    trace.announce(*probe);
  }
  NodeTls tls(flags, loop, trace, network);
  if (auto opened = tls.open(config, workers); !opened) return complain(kConfiguration, opened.error().message);
  net::TurnWatch watch(scheduler, loop, trace, flags.slow_turns);
  const bool watched = flags.slow_turns > 0s;
  int exit = kOk;
  scheduler.run(watched ? static_cast<fiber::EventSource&>(watch) : loop, watched ? &watch : nullptr, [&] {
    disk::Options disk_options{.root = flags.data, .make_root = true};
    disk_options.way = flags.io == "blocking" ? disk::Way::kBlocking
                       : flags.io == "thread" ? disk::Way::kThread
                       : flags.io == "uring"  ? disk::Way::kUring
                                              : disk::Way::kAdaptive;
    auto disk = disk::open_disk(scheduler, loop, disk_options);
    if (!disk) {
      exit = complain(exit_for(disk.error()), disk.error().message);
      return;
    }
    avoid_copy_on_write(flags.data);
    make_data_private(flags.data);
    node::Server* server = nullptr;
    config.server = &server;
    Env env{scheduler, loop, tls.network(), **disk, random, trace, kRealTuning, workers};
    auto completed = complete(flags, listen_given, env, config);
    if (completed) completed = check_access(flags, config, config.listen);
    if (!completed) {
      exit = complain(kUsage, completed.error().message);
      return;
    }
    exit = run_until_signal(env, loop, trace, config, flags, tls, network);
  });
  return exit;
}

}  // namespace

void add_node(CLI::App& app, Run& run) {
  CLI::App* node = app.add_subcommand("node", "Run a node of the key-value store");
  const auto flags = add_node_options(*node);
  add_config(*node, "MNEME_");
  node->footer(
      "Examples (the last two need the file from `mneme cluster secret > secret`):\n  mneme node\n"
      "  mneme node --id 1 --data n1 --secret-file secret \\\n"
      "    --cluster 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003\n"
      "  mneme node --listen 127.0.0.1:7004 --data n4 --secret-file secret --join 127.0.0.1:7001");
  node->callback([flags, node, &run] {
    run = [flags, listen_given = node->count("--listen") > 0] { return run_node(flags(), listen_given); };
  });
}

}  // namespace mneme::cmd
