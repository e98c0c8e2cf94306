// The sub-commands of CLIENT that show, close or unblock the connections of this node.
#include <fmt/format.h>

#include <set>

#include "core/kv/errors.h"
#include "core/protocol/request.h"
#include "core/service/blocking/waiter.h"
#include "core/service/commands.h"

namespace mneme::node {

using kv::Args;
using protocol::put_error;
using protocol::put_integer;
using protocol::put_ok;

std::string describe_client(const Server& server, const Client& client) {
  const Instant now = server.env.clock.now();
  const std::string flags = fmt::format("{}{}{}{}", client.is_subscribed() ? "P" : "", client.queued >= 0 ? "x" : "",
                                        client.waiter ? "b" : "", client.readonly ? "r" : "");
  const auto count = [&](Topic topic) { return client.subscriber ? client.subscriber->names(topic).size() : 0; };
  return fmt::format(
      "id={} addr={} laddr={} fd=0 name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} multi={} cmd={} "
      "user={} resp={} lib-name={} lib-ver={}\n",
      client.id, env::to_string(client.stream->peer()), env::to_string(server.config.listen), client.name,
      (now - client.since) / 1s, (now - client.last_active) / 1s, flags.empty() ? "N" : flags, client.database,
      count(Topic::kChannel), count(Topic::kPattern), count(Topic::kShardChannel), client.queued, client.last_command,
      client.login.user->name, client.protocol, client.library, client.library_version);
}

namespace {

// For the filter TYPE. Appends an error if Redis has no such type.
bool is_client_type(std::string_view type, std::string& out) {
  for (const std::string_view known : {"normal", "pubsub", "master", "replica", "slave"})
    if (equals_ignoring_case(type, known)) return true;
  put_error(out, fmt::format("ERR Unknown client type '{}'", type));
  return false;
}

bool is_of_type(const Client& client, std::string_view type) {
  return equals_ignoring_case(type, client.is_subscribed() ? "pubsub" : "normal");
}

void client_info(Server& server, Client& client, Args /*args*/, std::string& out) {
  protocol::put_verbatim(out, "txt", describe_client(server, client));
}

// CLIENT LIST [TYPE type | ID id...]
void client_list(Server& server, Client& /*client*/, Args args, std::string& out) {
  const bool by_type = args.size() == 4 && equals_ignoring_case(args[2], "type");
  if (by_type && !is_client_type(args[3], out)) return;
  std::set<std::string_view> ids;
  if (args.size() > 3 && equals_ignoring_case(args[2], "id")) ids.insert(args.begin() + 3, args.end());
  if (args.size() > 2 && !by_type && ids.empty()) return put_error(out, kv::kSyntaxError);
  std::string list;
  for (const auto& [id, other] : server.clients) {
    if (by_type ? !is_of_type(*other, args[3]) : !ids.empty() && !ids.contains(std::to_string(id))) continue;
    const std::string line = describe_client(server, *other);
    if (list.size() + line.size() > server.env.tuning.reply_bytes) return put_error(out, kv::kReplyTooLong);
    list += line;
  }
  protocol::put_verbatim(out, "txt", list);
}

void client_kill(Server& server, Client& self, Args args, std::string& out) {
  // CLIENT KILL addr:port, or filters ID n, ADDR a, TYPE t, USER u, SKIPME yes|no in pairs.
  std::string_view address;
  std::string_view type;
  std::string_view user;
  std::optional<int64_t> id;
  bool skip_me = true;
  const bool old_form = args.size() == 3;
  if (old_form) {
    address = args[2];
    skip_me = false;
  } else {
    for (size_t i = 2; i + 1 < args.size(); i += 2) {
      if (equals_ignoring_case(args[i], "id")) {
        id = protocol::parse_integer(args[i + 1]);
        if (!id) return put_error(out, "ERR client-id should be greater than 0");
      } else if (equals_ignoring_case(args[i], "addr")) {
        address = args[i + 1];
      } else if (equals_ignoring_case(args[i], "type")) {
        type = args[i + 1];
        if (!is_client_type(type, out)) return;
      } else if (equals_ignoring_case(args[i], "user")) {
        user = args[i + 1];
        if (!server.access.users.find(user)) return put_error(out, fmt::format("ERR No such user '{}'", user));
      } else if (equals_ignoring_case(args[i], "skipme")) {
        skip_me = equals_ignoring_case(args[i + 1], "yes");
      } else {
        return put_error(out, kv::kSyntaxError);
      }
    }
    if (args.size() % 2 != 0) return put_error(out, kv::kSyntaxError);
  }
  int64_t killed = 0;
  for (auto& [number, other] : server.clients) {
    if (id && static_cast<int64_t>(number) != *id) continue;
    if (!address.empty() && env::to_string(other->stream->peer()) != address) continue;
    if (other == &self && skip_me) continue;
    if (!type.empty() && !is_of_type(*other, type)) continue;
    if (!user.empty() && other->login.user->name != user) continue;
    other->killed = true;
    if (other != &self) other->stream->close();
    ++killed;
  }
  if (!old_form) return put_integer(out, killed);
  if (killed > 0) return put_ok(out);
  put_error(out, "ERR No such client");
}

// CLIENT UNBLOCK id [TIMEOUT | ERROR]
void client_unblock(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (args.size() > 4)
    return put_error(
        out, fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try CLIENT HELP.", args[1]));
  const std::string_view reason = args.size() == 4 ? args[3] : "timeout";
  const bool with_error = equals_ignoring_case(reason, "error");
  if (!with_error && !equals_ignoring_case(reason, "timeout"))
    return put_error(out, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const auto id = protocol::parse_integer(args[2]);
  if (!id) return put_error(out, kv::kNotAnInteger);
  const Client* found = server.clients.find(static_cast<uint64_t>(*id));
  Waiter* waiter = found ? found->waiter : nullptr;
  put_integer(out, waiter && waiter->unblock(with_error ? Waiter::Unblock::kError : Waiter::Unblock::kTimeout) ? 1 : 0);
}

}  // namespace

std::span<const kv::CommandSpec> client_commands() {
  using namespace kv;  // the flags
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"client|info", 2, kAnywhere | kNoScript, 0, 0, 0, "connection", "6.2.0", "Describes this connection", client_info},
    {"client|kill", -3, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "connection", "2.4.0", "Closes connections", client_kill},
    {"client|list", -2, kAnywhere | kAdmin | kNoScript | kBeforeFounding, 0, 0, 0, "connection", "2.4.0", "Describes all connections", client_list},
    {"client|unblock", -3, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "connection", "5.0.0", "Ends the wait of a blocked connection", client_unblock},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
