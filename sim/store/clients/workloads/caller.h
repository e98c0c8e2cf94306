// A workload's connection to one node. Parses the replies, and tells the outcomes of a command apart by error codes:
//
//   kUnavailable  the command was certainly not executed
//   kTimeout      the command may have been executed, or may be yet
//   kCorrupt      a violation, such as an error reply that no fault explains
//
// A Caller never connects again, so SELECT and WATCH hold for all its commands. Do not use it after an error. All
// methods that return a Result suspend.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/protocol/reply_reader.h"
#include "sim/store/clients/call_log.h"
#include "sim/store/clients/resp_connection.h"
#include "sim/store/model/history.h"

namespace mneme::sim {

class World;

class Caller {
 public:
  using Words = std::vector<std::string>;
  struct Expected {
    std::optional<std::string_view> error = {};  // an error reply that contains this text is a result
    Duration wait = {};                          // for which the command may block, besides the timeout
  };

  // `env` and `world` must outlive the caller.
  static Result<Caller> open(Env& env, World& world, const env::Address& node, Duration timeout);

  Result<protocol::Reply> call(const Words& command) { return call(command, {}); }
  Result<protocol::Reply> call(const Words& command, const Expected& expected);
  // Sends MULTI and the commands. They are not executed before the next call, of EXEC.
  Result<void> queue(const std::vector<Words>& commands);
  // The same with EXEC. Returns one reply for each command, or null if a watched key has changed.
  Result<protocol::Reply> transact(const std::vector<Words>& commands);
  // A pipeline: one send(), then one receive() for each command. `request` names the command in errors.
  Result<void> send(const std::vector<Words>& commands);
  Result<protocol::Reply> receive(std::string_view request, const Expected& expected);
  // The next message of a subscription.
  Result<protocol::Reply> listen(Duration wait) { return receive("subscription", {.wait = wait}); }

  // The commands from now on belong to this operation of the plan; only for the trace.
  void begin(uint32_t planned) { log_.begin(planned); }
  uint64_t id() const { return connection_.id(); }
  uint64_t sent() const { return sent_; }                        // commands so far
  const std::string& last_reply() const { return last_reply_; }  // in RESP2; empty if the last call got none

 private:
  Caller(World& world, RespConnection connection)
      : log_(world, fmt::format("#{} ", connection.id())), connection_(std::move(connection)) {}

  CallLog log_;
  RespConnection connection_;
  uint64_t sent_ = 0;
  std::string last_reply_;
};

ClientOutcome outcome_of(const Result<protocol::Reply>& reply);
// The error alone, for a caller that does not need the reply.
Result<void> error_of(const Result<protocol::Reply>& reply);
// For a blocking command with this timeout; 0: it has none.
Caller::Expected blocking_for(uint64_t timeout_ms);
// The strings of a reply, in order and without their nesting.
std::vector<std::string> texts_of(const protocol::Reply& reply);
inline bool is_null(const protocol::Reply& reply) { return reply.kind == protocol::Reply::Kind::kNull; }

}  // namespace mneme::sim
