// The commands with which `mneme import` keeps other writers out of the cluster (core/service/clients/open_import.h).
//
//   MNEME.IMPORT BEGIN number  opens an import on all nodes in place of that one, or of none if it is 0. Returns the
//                              new number
//   MNEME.IMPORT JOIN number   lets this connection write while that import is open; 0 makes it an ordinary one again
//   MNEME.IMPORT END number    ends that import; OK also if none is open, so the command may be repeated
//   MNEME.IMPORT STATE         the number of the open import; 0: none
#include "core/control/reconciler.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"
#include "core/service/admin/access/replication.h"
#include "core/service/admin/commands.h"
#include "core/service/clients/open_import.h"

namespace mneme::node {

namespace {

using UserEdits = std::vector<shard::UserEdit>;

Result<uint64_t> import_number(std::string_view text) {
  const int64_t number = parse_integer(text).value_or(-1);
  if (number < 0) return fail(ErrorCode::kInvalid, "value is not an integer or out of range");
  return static_cast<uint64_t>(number);
}

shard::UserEdit removal_of_import_mark() { return {std::string(kImportUser), ""}; }

// A mark that is removed and added in one change gets the revision of that change as its number.
Result<void> begin_import(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  const uint64_t replaced = TRY(import_number(args[2]));
  const acl::User mark{.name = std::string(kImportUser)};
  uint64_t number = 0;
  const auto edit = [&](const shard::Users& users) -> Result<UserEdits> {
    const shard::StoredUser* open = users.find(kImportUser);
    if ((open != nullptr ? open->created : 0) != replaced)
      return fail(ErrorCode::kInvalid, "another import has begun or ended meanwhile");
    number = users.revision + 1;
    return UserEdits{removal_of_import_mark(), {mark.name, mark.text()}};
  };
  TRY(change_users(server.clients, server.reconciler, edit, Passwords::kKept));
  env::log(server.local.env.trace, env::Level::kNotice, "client",
           "an import has begun; until it is finished, other clients can only read, and no key is evicted");
  protocol::put_integer(out, static_cast<int64_t>(number));
  return {};
}

Result<void> join_import(Server& server, Client& client, kv::Args args, std::string& out) {
  const uint64_t number = TRY(import_number(args[2]));
  if (number > server.local.map.map().users().revision)
    return fail(ErrorCode::kUnavailable, "this node does not know that import yet");
  client.joined_import = number;
  protocol::put_ok(out);
  return {};
}

Result<void> end_import(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  const uint64_t number = TRY(import_number(args[2]));
  const auto edit = [&](const shard::Users& users) -> Result<UserEdits> {
    if (const shard::StoredUser* mark = users.find(kImportUser); mark != nullptr && mark->created != number)
      return fail(ErrorCode::kInvalid, "another import has taken over");
    return UserEdits{removal_of_import_mark()};
  };
  TRY(change_users(server.clients, server.reconciler, edit, Passwords::kKept));
  env::log(server.local.env.trace, env::Level::kNotice, "client", "the import is finished");
  protocol::put_ok(out);
  return {};
}

Result<void> show_open_import(Server& server, Client& /*client*/, kv::Args /*args*/, std::string& out) {
  protocol::put_integer(out, static_cast<int64_t>(open_import(server.local.map.map())));
  return {};
}

template <auto function>
void answer_import_command(Server& server, Client& client, kv::Args args, std::string& out) {
  if (!server.local.ready) return protocol::put_error(out, kStarting);
  const Result<void> done = function(server, client, args, out);
  if (done) return;
  const bool is_final = done.error().code == ErrorCode::kInvalid || done.error().code == ErrorCode::kTooLarge;
  protocol::put_error(out, fmt::format("{} {}", is_final ? "ERR" : "TRYAGAIN", done.error().message));
}

}  // namespace

std::span<const kv::CommandSpec> import_commands() {
  using namespace kv;  // the flags
  constexpr CommandFlags kImporting = kLocal | kAdmin | kNoScript | kNoMulti | kAfterEarlier;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.import", -2, kLocal | kContainer, 0, 0, 0, "mneme", "0.3.0", "Commands that `mneme import` sends"},
    {"mneme.import|begin", 3, kImporting, 0, 0, 0, "mneme", "0.3.0", "Lets other clients only read, and stops eviction", answer_import_command<begin_import>},
    {"mneme.import|end", 3, kImporting, 0, 0, 0, "mneme", "0.3.0", "Lets all clients write again", answer_import_command<end_import>},
    {"mneme.import|join", 3, kImporting, 0, 0, 0, "mneme", "0.3.0", "Lets this connection write during an import", answer_import_command<join_import>},
    {"mneme.import|state", 2, kImporting, 0, 0, 0, "mneme", "0.3.0", "Returns the number of the open import, or 0", answer_import_command<show_open_import>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
