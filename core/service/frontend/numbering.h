// The session that a connection is bound to, and the sequence number of its next command or transaction. Numbers make
// retries safe (core/kv/state/session.h).
//
//   SESSION RESUME 7   resume(): asks the meta group whether it knows the session
//   SESSION SEQ 1      set_next()
//   INCR a             take(), unless refusal() has an error
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "core/service/frontend/client_batch.h"

namespace mneme::node {

inline constexpr std::string_view kForeignSession = "NOPERM the session belongs to another user";

// A session keeps replies, which may have the values of any key. So a restricted user may use only its own sessions.
[[nodiscard]] bool may_use_session(const Client& client, SessionId session);

class SessionNumbering {
 public:
  SessionNumbering(Clients& clients, const Client& client, ClientBatch& batch)
      : clients_(clients), client_(client), batch_(batch) {}

  // The commands. They answer through the batch.
  void resume(kv::Args args);
  void set_next(kv::Args args);

  bool has_number() const { return sequence_ != 0; }
  // The error for a command that has a number, if its session cannot be used.
  std::optional<std::string_view> refusal() const {
    if (!has_number() || failure_.empty()) return std::nullopt;
    return failure_;
  }
  // Returns the session and the sequence number for the next command, and marks the number as used.
  kv::CommandMeta take();
  // To be called after every command. A number is for one command or transaction, even if that is refused.
  void end_command(bool in_transaction) {
    if (!is_session_command_ && !in_transaction) sequence_ = 0;
    is_session_command_ = false;
  }
  void unbind();

 private:
  void check_session();
  void take_session_check(ClientRequest& check);

  Clients& clients_;
  const Client& client_;
  ClientBatch& batch_;
  SessionId session_;                // Set by SESSION RESUME; 0 if there is none.
  std::string failure_;              // Why the session cannot be used; empty if it can.
  bool is_expired_ = false;          // The last check found the session expired, so no further check is made.
  Instant checked_at_;               // when the meta group was last asked for the session
  uint64_t sequence_ = 0;            // sequence number of the next command; 0: none
  uint64_t ack_ = 0;                 // the client has the replies up to this sequence number
  bool is_session_command_ = false;  // the current command is SESSION RESUME or SESSION SEQ
};

}  // namespace mneme::node
