// A request as a Redis client's connection keeps it.
#pragma once

#include <optional>

#include "core/replica/request.h"
#include "core/service/clients/client.h"
#include "core/service/clients/user_table.h"

namespace mneme::node {

inline constexpr size_t kKeptRequests = 16;  // memory for more is freed after each batch and transaction

// NOLINTNEXTLINE(bugprone-exception-escape): moving a small_vector never allocates
struct ClientRequest : replica::Request {
  using Request::Request;
  ClientRequest() = default;
  // For the client's latest command, in its database. Does not copy the bytes of `args`.
  ClientRequest(const Client& client, const kv::CommandSpec& spec, kv::Args args, const kv::CommandMeta& numbered = {})
      : Request(spec, args, numbered) {
    meta.database = client.database;
    set_origin(client);
  }

  // Marks the request as the client's latest command.
  void set_origin(const Client& client) {
    connection = client.stream->id();
    number = client.commands;
  }

  // Makes a script run with the user's permissions. Returns the bytes that this adds to the log entry.
  size_t restrict_to(const SharedUser& user) {
    if (!spec->is(kv::kScript)) return 0;
    script_user = user;
    meta.permissions = user->restrictions;
    return kv::BatchBuilder::encoded_size_of_permissions(meta.permissions);
  }

  // The client's command that this request answers, even if no shard executes it. Null if the command is unknown or
  // only queued.
  const kv::CommandSpec* command = nullptr;
  int protocol = 2;     // RESP version of the reply
  bool silent = false;  // the reply is not sent, because of CLIENT REPLY
  // Set only for EXEC: this many requests follow it, first the guards of its transaction and then the commands.
  std::optional<size_t> transaction;
  SharedUser script_user;  // owns the bytes of meta.permissions
};

// For the requests of a transaction.
inline bool is_for_shard(const ClientRequest& request) { return !request.spec->is(kv::kLocal); }
inline bool is_guard(const ClientRequest& request) { return request.spec->is(kv::kInternal); }

}  // namespace mneme::node
