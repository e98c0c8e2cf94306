// The sub-commands of CLIENT that show, close, unblock or pause connections.
#include "core/service/admin/client_commands.h"

#include <fmt/format.h>

#include <set>

#include "core/kv/commands/replying.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/request.h"
#include "core/service/admin/client_description.h"
#include "core/service/admin/client_filter.h"
#include "core/service/admin/commands.h"
#include "core/service/notify/blocking/waiter.h"

namespace mneme::node {

using kv::Args;
using protocol::put_error;
using protocol::put_integer;
using protocol::put_ok;

namespace {

enum class ClientAction : uint8_t { kList, kKill, kUnblock, kUnblockWithError, kPause, kPauseWrites, kUnpause };

// The clients to which an action was applied.
struct Affected {
  static constexpr uint64_t kTooLong = UINT64_MAX;

  uint64_t count = 0;
  std::string lines;  // The output of kList.
};

bool apply_to_client(Server& server, ClientAction action, Client& client, bool is_caller, std::string& lines) {
  switch (action) {
    case ClientAction::kList: lines += describe_client(server.local, client); break;
    case ClientAction::kKill:
      client.killed = true;
      if (!is_caller) client.stream->close();
      break;
    case ClientAction::kUnblock: return client.waiter != nullptr && client.waiter->unblock(Waiter::Unblock::kTimeout);
    case ClientAction::kUnblockWithError:
      return client.waiter != nullptr && client.waiter->unblock(Waiter::Unblock::kError);
    default: return false;
  }
  return true;
}

Affected apply_here(Server& server, ClientAction action, const ClientFilter& filter, uint64_t caller,
                    size_t max_bytes) {
  Affected affected;
  for (const auto& [id, client] : server.clients.table) {
    if ((id == caller && filter.skips_caller.value_or(action == ClientAction::kKill)) || !filter.accepts(*client))
      continue;
    affected.count += apply_to_client(server, action, *client, id == caller, affected.lines) ? 1 : 0;
    if (affected.lines.size() > max_bytes) return {Affected::kTooLong};
  }
  return affected;
}

// `words`: the filters. Suspends. Nodes that do not answer are left out.
Result<Affected> apply_to_clients(Server& server, const Client& caller, ClientAction action, Args words) {
  const ClientFilter filter = TRY(ClientFilter::parse(server.clients, words));
  const size_t max_bytes = server.local.env.tuning.reply_bytes;
  Affected all = apply_here(server, action, filter, caller.id, max_bytes);
  if (all.count == Affected::kTooLong) return kv::rejected(kv::kReplyTooLong);
  if (!filter.covers_all_nodes.value_or(server.local.appears_standalone())) return all;

  std::string request{kClientsRequest, static_cast<char>(action)};
  Writer(request).u64(caller.id);
  for (const std::string_view word : words) Writer(request).blob(word);
  for (const std::string& answer : server.local.peers.broadcast.ask(request)) {
    Reader in(answer);
    const uint64_t count = in.u64();
    if (count == Affected::kTooLong || all.lines.size() + in.remaining() > max_bytes)
      return kv::rejected(kv::kReplyTooLong);
    all.count += count;
    all.lines += as_text(in.raw(in.remaining()));
  }
  return all;
}

void put_count(std::string& out, const Result<Affected>& affected) {
  if (affected)
    kv::put_number(out, affected->count);
  else
    put_error(out, affected.error().message);
}

void client_info(Server& server, Client& client, Args /*args*/, std::string& out) {
  protocol::put_verbatim(out, "txt", describe_client(server.local, client));
}

void client_list(Server& server, Client& client, Args args, std::string& out) {
  const Result<Affected> listed = apply_to_clients(server, client, ClientAction::kList, args.subspan(2));
  if (listed)
    protocol::put_verbatim(out, "txt", listed->lines);
  else
    put_error(out, listed.error().message);
}

// CLIENT KILL address, or CLIENT KILL filter...
void client_kill(Server& server, Client& client, Args args, std::string& out) {
  if (args.size() > 3) return put_count(out, apply_to_clients(server, client, ClientAction::kKill, args.subspan(2)));
  const std::array<std::string_view, 4> filter{"addr", args[2], "skipme", "no"};
  const Result<Affected> killed = apply_to_clients(server, client, ClientAction::kKill, filter);
  if (killed && killed->count > 0)
    put_ok(out);
  else
    put_error(out, "ERR No such client");
}

// CLIENT UNBLOCK id [TIMEOUT | ERROR]
void client_unblock(Server& server, Client& client, Args args, std::string& out) {
  if (args.size() > 4)
    return put_error(
        out, fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try CLIENT HELP.", args[1]));
  const std::string_view reason = args.size() == 4 ? args[3] : "timeout";
  const bool with_error = equals_ignoring_case(reason, "error");
  if (!with_error && !equals_ignoring_case(reason, "timeout"))
    return put_error(out, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const auto id = parse_integer(args[2]);
  if (!id) return put_error(out, kv::kNotAnInteger);
  if (*id <= 0) return put_integer(out, 0);
  const std::array<std::string_view, 2> filter{"id", args[2]};
  put_count(out, apply_to_clients(server, client, with_error ? ClientAction::kUnblockWithError : ClientAction::kUnblock,
                                  filter));
}

void pause_here(Server& server, ClientAction action, uint64_t ms) {
  constexpr uint64_t kLongestMs = std::chrono::years(100) / 1ms;
  if (action == ClientAction::kUnpause) return server.clients.pause.end();
  server.clients.pause.begin(static_cast<int64_t>(std::min(ms, kLongestMs)) * 1ms, action == ClientAction::kPause);
}

// CLIENT PAUSE ms [WRITE | ALL], or CLIENT UNPAUSE
void client_pause(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (args.size() > 4) return put_error(out, kv::kSyntaxError);
  const bool holds_writes = kv::has_option(args, 3, "write");
  if (args.size() == 4 && !holds_writes && !kv::has_option(args, 3, "all"))
    return put_error(out, "ERR CLIENT PAUSE mode must be WRITE or ALL");
  const std::optional<int64_t> ms = args.size() == 2 ? 0 : parse_integer(args[2]);
  if (!ms) return put_error(out, "ERR timeout is not an integer or out of range");
  if (*ms < 0) return put_error(out, "ERR timeout is negative");
  const ClientAction action = args.size() == 2 ? ClientAction::kUnpause
                              : holds_writes   ? ClientAction::kPauseWrites
                                               : ClientAction::kPause;
  pause_here(server, action, static_cast<uint64_t>(*ms));
  if (server.local.appears_standalone()) {
    std::string request{kClientsRequest, static_cast<char>(action)};
    Writer(request).i64(*ms);
    server.local.peers.broadcast.ask(request);
  }
  put_ok(out);
}

}  // namespace

Result<std::string> answer_about_clients(Server& server, std::string_view request) {
  Reader in(request.substr(1));
  const auto action = static_cast<ClientAction>(in.u8());
  const uint64_t caller = in.u64();  // For a pause, this field is its length in milliseconds.
  std::vector<std::string_view> words;
  while (in.ok() && !in.at_end() && words.size() < limits::kMaxCommandArgs) words.push_back(in.blob());
  if (!in.ok() || action > ClientAction::kUnpause)
    return fail(ErrorCode::kCorrupt, "a question about clients is malformed");
  if (action >= ClientAction::kPause) {
    pause_here(server, action, caller);
    return std::string();
  }
  // The filter may name a user of whom this node has not heard yet.
  const Result<ClientFilter> filter = ClientFilter::parse(server.clients, words);
  const Affected affected =
      filter ? apply_here(server, action, *filter, caller, server.local.env.tuning.command_bytes) : Affected();
  std::string answer;
  Writer(answer).u64(affected.count);
  return answer + affected.lines;
}

std::span<const kv::CommandSpec> client_commands() {
  using namespace kv;  // the flags
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"client|info", 2, kAnywhere | kNoScript, 0, 0, 0, "connection", "6.2.0", "Describes this connection", client_info},
    {"client|kill", -3, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "connection", "2.4.0", "Closes connections", client_kill},
    {"client|list", -2, kAnywhere | kAdmin | kNoScript | kBeforeFounding, 0, 0, 0, "connection", "2.4.0", "Describes connections", client_list},
    {"client|pause", -3, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "connection", "3.0.0", "Holds back the commands of clients for a while", client_pause},
    {"client|unpause", 2, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "connection", "6.2.0", "Ends a pause", client_pause},
    {"client|unblock", -3, kAnywhere | kAdmin | kNoScript, 0, 0, 0, "connection", "5.0.0", "Ends the wait of a blocked connection", client_unblock},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
