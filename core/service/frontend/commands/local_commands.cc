#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/kv/commands/databases.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"
#include "core/protocol/request.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/access/replication.h"
#include "core/service/admin/commands.h"
#include "core/service/admin/config/commands.h"
#include "core/service/admin/observe/info.h"
#include "core/service/admin/observe/readings.h"
#include "core/service/admin/sentinel/sentinel.h"
#include "core/service/admin/status.h"
#include "core/service/frontend/resp_session.h"
#include "core/service/monitoring/monitor.h"
#include "core/service/topology.h"

namespace mneme::node {

using kv::Args;
using protocol::put_array;
using protocol::put_bulk;
using protocol::put_error;
using protocol::put_integer;
using protocol::put_map;
using protocol::put_ok;
using protocol::put_simple;

namespace {

bool is_printable_name(std::string_view name) {
  return std::all_of(name.begin(), name.end(), [](char c) { return c >= '!' && c <= '~'; });
}

void hello(Server& server, Client& client, Args args, std::string& out) {
  int version = client.protocol;
  size_t at = 1;
  if (args.size() > 1) {
    auto wanted = parse_integer(args[1]);
    if (!wanted) return put_error(out, "ERR Protocol version is not an integer or out of range");
    if (*wanted != 2 && *wanted != 3) return put_error(out, "NOPROTO unsupported protocol version");
    version = static_cast<int>(*wanted);
    at = 2;
  }
  std::string_view name;
  for (; at < args.size(); ++at) {
    if (equals_ignoring_case(args[at], "auth") && at + 2 < args.size()) {
      if (const auto refusal = log_in(server.clients, client, args[at + 1], args[at + 2]))
        return put_error(out, *refusal);
      at += 2;
      continue;
    }
    if (equals_ignoring_case(args[at], "setname") && at + 1 < args.size()) {
      name = args[++at];
      if (!is_printable_name(name))
        return put_error(out, "ERR Client names cannot contain spaces, newlines or special characters.");
      continue;
    }
    return put_error(out, fmt::format("ERR Syntax error in HELLO option '{}'", args[at]));
  }
  if (server.clients.must_authenticate(client))
    return put_error(
        out,
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH "
        "<user> <pass> option can be used to authenticate the client and select the RESP protocol version at "
        "the same time");
  client.protocol = version;
  if (!name.empty()) client.name = name;
  put_map(out, server.zone.empty() ? 7 : 8);
  put_bulk(out, "server");
  put_bulk(out, "redis");
  put_bulk(out, "version");
  put_bulk(out, "7.2.4");
  put_bulk(out, "proto");
  put_integer(out, version);
  put_bulk(out, "id");
  put_integer(out, static_cast<int64_t>(client.id));
  put_bulk(out, "mode");
  put_bulk(out, client.is_on_sentinel_port ? "sentinel" : server.local.clustered() ? "cluster" : "standalone");
  put_bulk(out, "role");
  put_bulk(out, client.is_on_sentinel_port ? "sentinel" : master_in_info(server) ? "replica" : "master");
  put_bulk(out, "modules");
  put_array(out, 0);
  if (server.zone.empty()) return;
  put_bulk(out, "availability_zone");
  put_bulk(out, server.zone);
}

void role(Server& server, Client& client, Args /*args*/, std::string& out) { put_role(server, client, out); }

void begin_monitoring(Server& server, Client& client, Args /*args*/, std::string& out) {
  server.monitoring.monitors.add(client);
  put_ok(out);
}

void config_resetstat(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  reset_stats(server);
  put_ok(out);
}

void ping(Server& server, Client& client, Args args, std::string& out) {
  if (args.size() > 2) return kv::put_arity_error(out, "ping");
  if (client.only_listens()) {
    put_array(out, 2);
    put_bulk(out, "pong");
    return put_bulk(out, args.size() == 2 ? args[1] : "");
  }
  if (!server.local.ready) return put_error(out, kStarting);  // load balancers send it to learn whether data is served
  args.size() == 2 ? put_bulk(out, args[1]) : put_simple(out, "PONG");
}

void echo(Server& /*server*/, Client& /*client*/, Args args, std::string& out) { put_bulk(out, args[1]); }

void select(Server& server, Client& client, Args args, std::string& out) {
  const auto database = kv::parse_database(args[1], out, server.local.databases());
  if (!database) return;
  client.database = *database;
  put_ok(out);
}

void auth(Server& server, Client& client, Args args, std::string& out) {
  if (args.size() > 3) return put_error(out, kv::kSyntaxError);
  const auto is_needless = [&] { return args.size() == 2 && server.clients.access.users.is_open(); };
  if (is_needless() && !wait_for_users(server.clients, client)) return put_error(out, kUsersUnknown);
  if (is_needless())
    return put_error(out,
                     "ERR AUTH <password> called without any password configured for the default user. Are you sure "
                     "your configuration is correct?");
  if (const auto refusal = log_in(server.clients, client, args.size() == 2 ? acl::kDefaultUser : args[1], args.back()))
    return put_error(out, *refusal);
  put_ok(out);
}

void client_id(Server& /*server*/, Client& client, Args /*args*/, std::string& out) {
  put_integer(out, static_cast<int64_t>(client.id));
}

void client_getname(Server& /*server*/, Client& client, Args /*args*/, std::string& out) {
  client.name.empty() ? protocol::put_null(out) : put_bulk(out, client.name);
}

void client_setname(Server& /*server*/, Client& client, Args args, std::string& out) {
  if (!is_printable_name(args[2]))
    return put_error(out, "ERR Client names cannot contain spaces, newlines or special characters.");
  client.name = args[2];
  put_ok(out);
}

void client_setinfo(Server& /*server*/, Client& client, Args args, std::string& out) {
  if (!is_printable_name(args[3]))
    return put_error(out, fmt::format("ERR {} cannot contain spaces, newlines or special characters.", args[2]));
  if (equals_ignoring_case(args[2], "lib-name"))
    client.library = args[3];
  else if (equals_ignoring_case(args[2], "lib-ver"))
    client.library_version = args[3];
  else
    return put_error(out, fmt::format("ERR Unrecognized option '{}'", args[2]));
  put_ok(out);
}

// For commands that clients send out of habit and that have no effect here.

template <bool Client::* kField>
void set_switch(Server& /*server*/, Client& client, Args args, std::string& out) {
  const bool is_on = kv::has_option(args, 2, "on");
  if (!is_on && !kv::has_option(args, 2, "off")) return put_error(out, kv::kSyntaxError);
  client.*kField = is_on;
  put_ok(out);
}

void client_capa(Server& /*server*/, Client& client, Args args, std::string& out) {
  for (size_t at = 2; at < args.size(); ++at) client.can_redirect |= kv::has_option(args, at, "redirect");
  put_ok(out);
}

// A script ends by itself before a node reads the next command.
void kill_script(Server& /*server*/, Client& /*client*/, Args /*args*/, std::string& out) {
  put_error(out, "NOTBUSY No scripts in execution right now.");
}

void shut_down(Server& /*server*/, Client& /*client*/, Args /*args*/, std::string& out) {
  put_error(out, "ERR clients cannot stop a node; send it SIGTERM, as `systemctl stop mneme` does");
}

void config_rewrite(Server& /*server*/, Client& /*client*/, Args /*args*/, std::string& out) {
  put_error(out, "ERR a node does not write its configuration; edit the file of --config");
}

void info(Server& server, Client& client, Args args, std::string& out) {
  const Result<std::string> text = client.is_on_sentinel_port ? sentinel_info_text(server, args.subspan(1))
                                                              : info_with_keyspace(server, args.subspan(1));
  if (!text) return put_operator_error(out, text.error());
  protocol::put_verbatim(out, "txt", *text);
}

void memory_report(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  protocol::put_verbatim(out, "txt", info_text(server, std::array<std::string_view, 2>{"memory", "storage"}));
}

void memory_stats(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  const Readings readings = take_readings(server.clients);
  const std::pair<std::string_view, uint64_t> parts[] = {
      {"total.allocated", server.clients.memory.bytes()},
      {"replication.backlog", server.clients.memory.log_bytes()},
      {"clients.slaves", peer_queue_bytes(server.clients)},
      {"clients.normal", server.clients.memory.buffers.bytes()},
      {"lua.caches", server.local.storage.resources.lua->cached_bytes()},
      {"keys.count", readings.keys},
      {"dataset.bytes", server.local.replicas.bytes_used()}};
  put_map(out, std::size(parts));
  for (const auto& [name, bytes] : parts) {
    put_bulk(out, name);
    kv::put_number(out, bytes);
  }
}

// Libraries look here before they use documents and search, so these appear as the modules of Redis 8.0.
void list_modules(Server&, Client&, Args, std::string& out) {
  constexpr int64_t kVersion = 80'000;
  constexpr std::string_view kNames[] = {"ReJSON", "search"};
  put_array(out, std::size(kNames));
  for (const std::string_view name : kNames) {
    put_map(out, 4);
    put_bulk(out, "name");
    put_bulk(out, name);
    put_bulk(out, "ver");
    put_integer(out, kVersion);
    put_bulk(out, "path");
    put_bulk(out, "");
    put_bulk(out, "args");
    put_array(out, 0);
  }
}

void time(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  const int64_t ms = server.local.env.clock.wall().ms;
  put_array(out, 2);
  put_bulk(out, std::to_string(ms / 1000));
  put_bulk(out, std::to_string(ms % 1000 * 1000));
}

void status(Server& server, Client& /*client*/, Args /*args*/, std::string& out) { put_bulk(out, status_json(server)); }

// Calls fn(topology), unless the node has no shard map or clients must not see one.
template <class Fn>
void with_topology(const Server& server, std::string& out, Fn fn) {
  if (!server.local.clustered()) return put_error(out, "ERR This instance has cluster support disabled");
  if (server.local.shards() == nullptr) return put_error(out, kStarting);
  // redis-py does not ask a node for its keys if the slot map lists that node as a replica of some slot.
  fn(server.local.topology(/*replicas=*/!server.local.config.led_keyspace));
}

// A client that has asked for the slots gets MOVED instead of having its commands forwarded.
template <void (*put)(const Topology&, std::string&)>
void cluster_slots(Server& server, Client& client, Args /*args*/, std::string& out) {
  with_topology(server, out, [&](const Topology& topology) {
    client.redirected = true;
    put(topology, out);
  });
}

void cluster_info(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  with_topology(server, out, [&](const Topology& topology) { put_cluster_info(topology, out); });
}

void cluster_myid(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  with_topology(server, out, [&](const Topology&) {
    put_bulk(out, cluster_node_id(server.local.identity.node, server.local.identity.incarnation));
  });
}

void cluster_keyslot(Server& server, Client& /*client*/, Args args, std::string& out) {
  put_integer(out, server.local.map.map().slot_rules().slot_of(args[2]));
}

template <bool readonly>
void read_from_replicas(Server& /*server*/, Client& client, Args /*args*/, std::string& out) {
  client.readonly = readonly;
  put_ok(out);
}

// Slots never migrate key by key, so ASK is never sent and this has no effect.
void asking(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  with_topology(server, out, [&](const Topology&) { put_ok(out); });
}

}  // namespace

std::span<const kv::CommandSpec> connection_commands() {
  using namespace kv;  // the flags
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"asking", 1, kLocal | kFast, 0, 0, 0, "cluster", "3.0.0", "Accepted for cluster clients; has no effect", asking, {.subject = acl::categories({"connection"})}},
    {"auth", -2, kAnywhere | kNoScript | kFast | kNoAuth, 0, 0, 0, "connection", "1.0.0", "Authenticates the connection", auth, {.secrets_from = 1}},
    {"client", -2, kLocal | kContainer, 0, 0, 0, "connection", "2.4.0", "Commands about connections"},
    {"client|capa", -3, kAnywhere | kNoScript, 0, 0, 0, "connection", "8.0.0", "Accepted; every node serves, so none redirects", client_capa},
    {"client|getname", 2, kAnywhere | kNoScript, 0, 0, 0, "connection", "2.6.9", "Returns the connection's name", client_getname},
    {"client|id", 2, kAnywhere | kNoScript, 0, 0, 0, "connection", "5.0.0", "Returns the connection's number", client_id},
    {"client|no-evict", 3, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "connection", "7.0.0", "Closes other connections first when requests take too much memory", set_switch<&Client::is_evicted_last>},
    {"client|no-order", 3, kAnywhere | kNoScript | kAfterEarlier, 0, 0, 0, "connection", "0.4.0", "Lets pipelined commands on different keys overtake each other", set_switch<&Client::gives_up_order>},
    {"client|no-touch", 3, kAnywhere | kNoScript, 0, 0, 0, "connection", "7.2.0", "Keeps later commands from counting as uses of their keys", set_switch<&Client::is_untouching>},
    {"client|setinfo", 4, kAnywhere | kNoScript, 0, 0, 0, "connection", "7.2.0", "Notes the client library's name or version", client_setinfo},
    {"client|setname", 3, kAnywhere | kNoScript, 0, 0, 0, "connection", "2.6.9", "Names the connection", client_setname},
    {"cluster|info", 2, kLocal | kStale, 0, 0, 0, "cluster", "3.0.0", "Describes the cluster's state", cluster_info},
    {"cluster|keyslot", 3, kLocal | kStale, 0, 0, 0, "cluster", "3.0.0", "Returns a key's slot", cluster_keyslot},
    {"cluster|myid", 2, kLocal | kStale, 0, 0, 0, "cluster", "3.0.0", "Returns the node's id", cluster_myid},
    {"cluster|nodes", 2, kLocal | kStale, 0, 0, 0, "cluster", "3.0.0", "Lists the nodes, one a line", cluster_slots<put_cluster_nodes>},
    {"cluster|shards", 2, kLocal | kStale, 0, 0, 0, "cluster", "7.0.0", "Lists slots with their nodes", cluster_slots<put_cluster_shards>},
    {"cluster|slots", 2, kLocal | kStale, 0, 0, 0, "cluster", "3.0.0", "Lists slot ranges with their nodes", cluster_slots<put_cluster_slots>},
    {"config", -2, kLocal | kContainer, 0, 0, 0, "server", "2.0.0", "Commands about the configuration"},
    {"config|get", -3, kAnywhere | kAdmin | kNoScript | kBeforeFounding, 0, 0, 0, "server", "2.0.0", "Returns settings that match patterns", config_get},
    {"config|resetstat", 2, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "server", "2.0.0", "Sets INFO's counters back", config_resetstat},
    {"config|rewrite", 2, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "server", "2.8.0", "Refused; the operator owns the file", config_rewrite},
    {"config|set", -4, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "server", "2.0.0", "Changes settings", config_set, {.secrets_from = 3}},
    {"echo", 2, kAnywhere | kFast | kLongArgument, 0, 0, 0, "connection", "1.0.0", "Returns its argument", echo},
    {"function|kill", 2, kAnywhere | kNoScript, 0, 0, 0, "scripting", "7.0.0", "Finds no function, because each ends within its budget", kill_script},
    {"hello", -1, kAnywhere | kNoScript | kFast | kNoAuth | kNoMulti | kAfterEarlier, 0, 0, 0, "connection", "6.0.0", "Chooses the protocol version", hello, {.secrets_from = 2}},
    {"info", -1, kAnywhere | kDangerous | kAfterEarlier | kForSentinels, 0, 0, 0, "server", "1.0.0", "Describes the server", info},
    {"memory|malloc-stats", 2, kAnywhere, 0, 0, 0, "server", "4.0.0", "Describes the memory of this node", memory_report},
    {"memory|stats", 2, kAnywhere, 0, 0, 0, "server", "4.0.0", "Returns the parts of this node's memory", memory_stats},
    {"mneme.status", 1, kAnywhere | kAdmin | kNoScript | kStaleUsers, 0, 0, 0, "mneme", "0.1.0", "Describes this node and its groups as JSON", status},
    {"monitor", 1, kAnywhere | kAdmin | kNoScript | kNoMulti | kAfterEarlier, 0, 0, 0, "server", "1.0.0", "Shows the commands that this node receives", begin_monitoring},
    {"ping", -1, kLocal | kFast | kLongArgument | kForSubscribers, 0, 0, 0, "connection", "1.0.0", "Returns PONG or its argument", ping},
    {"readonly", 1, kAnywhere | kFast, 0, 0, 0, "cluster", "3.0.0", "Lets this node answer reads itself; they stay linearizable", read_from_replicas<true>, {.subject = acl::categories({"connection"})}},
    {"readwrite", 1, kAnywhere | kFast, 0, 0, 0, "cluster", "3.0.0", "Lets leaders answer reads again", read_from_replicas<false>, {.subject = acl::categories({"connection"})}},
    {"module", -2, kLocal | kContainer, 0, 0, 0, "server", "4.0.0", "Commands about modules"},
    {"module|list", 2, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "server", "4.0.0", "Names the built-in documents and search", list_modules},
    {"role", 1, kAnywhere | kNoScript | kFast | kDangerous | kForSentinels, 0, 0, 0, "server", "2.8.12", "Returns the role under which Sentinel lists this node", role, {.subject = acl::categories({"admin"})}},
    {"script|kill", 2, kAnywhere | kNoScript, 0, 0, 0, "scripting", "2.6.0", "Finds no script, because each ends within its budget", kill_script},
    {"select", 2, kAnywhere | kFast, 0, 0, 0, "connection", "1.0.0", "Chooses a database", select, {.find_databases = acl::database_at<1>, .transaction = TransactionEffect::kSelectsDatabase}},
    {"shutdown", -1, kAnywhere | kAdmin | kNoScript | kNoMulti, 0, 0, 0, "server", "1.0.0", "Refused; a node stops on SIGTERM", shut_down},
    {"time", 1, kAnywhere | kFast, 0, 0, 0, "server", "2.6.0", "Returns the node's wall clock", time},
  };
  // clang-format on
  return kRows;
}

const kv::CommandTable& commands() {
  static const kv::CommandTable table(
      {kv::data_commands(),     kv::group_commands(),    kv::container_commands(), kv::commit_commands(),
       kv::order_commands(),    kv::eviction_commands(), kv::reshard_commands(),   connection_commands(),
       command_commands(),      operator_commands(),     resharding_commands(),    client_commands(),
       pubsub_commands(),       latency_commands(),      backup_commands(),        acl_commands(),
       sentinel_commands(),     tracking_commands(),     waiting_commands(),       saving_commands(),
       RespSession::commands(), import_commands(),       search_commands()});
  return table;
}

void execute_local(Server& server, Client& client, const kv::CommandSpec& spec, Args args, std::string& out) {
  // The user may have changed while the command waited for earlier ones.
  if (const auto refusal = refusal_for_user(server.clients, client, spec, args)) return put_error(out, *refusal);
  const size_t begin = out.size();
  std::get<kv::LocalFunction>(spec.execute)(server, client, args, out);
  // Errors quote the client's words, and a line end in them would end the reply too early.
  if (out[begin] == '-')
    std::replace_if(
        out.begin() + static_cast<std::ptrdiff_t>(begin), out.end() - 2, [](char c) { return c == '\r' || c == '\n'; },
        ' ');
}

bool bound_local_reply(Server& server, const kv::CommandSpec& spec, size_t earlier, std::string& reply) {
  // Errors and confirmations are about as long as the client's words. A backup asks for one part of a file at a time.
  if (reply.size() <= replica::ReplyMemory::kShortBytes || reply.starts_with('-') || reply.starts_with('>') ||
      spec.is(kv::kLongReply))
    return true;
  if (earlier > server.local.env.tuning.reply_bytes) {
    reuse(reply, 0);
    put_error(reply, kv::kReplyTooLong);
    return false;
  }
  if (server.clients.memory.replies.has_room(spec, reply.size(), earlier)) return true;
  server.clients.memory.replies.refuse(spec, reply);
  return false;
}

}  // namespace mneme::node
