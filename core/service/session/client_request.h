// A request as a Redis client's connection keeps it.
#pragma once

#include <optional>

#include "core/replica/request.h"

namespace mneme::node {

inline constexpr size_t kKeptRequests = 16;  // memory for more is freed after each batch and transaction

// NOLINTNEXTLINE(bugprone-exception-escape): moving a small_vector never allocates
struct ClientRequest : replica::Request {
  using Request::Request;
  // The client's command that this request answers, even if no shard executes it. Null: unknown, or only queued.
  const kv::CommandSpec* command = nullptr;
  int protocol = 2;     // RESP version of the reply
  bool silent = false;  // the reply is not sent, because of CLIENT REPLY
  // Only of EXEC: this number of requests follow it, first the guards of its transaction and then the commands.
  std::optional<size_t> transaction;
};

}  // namespace mneme::node
