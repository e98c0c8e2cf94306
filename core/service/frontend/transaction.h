// The state that a connection keeps for its next EXEC: a guard for each watched key, and the commands since MULTI.
//
// WATCH reads a token for the state of a key. The guard `mneme.unchanged key token` precedes the commands in the
// transaction's log entry, and the state machine executes nothing if a guard fails. So no shard knows who watches, and
// a WATCH outlasts changes of leader.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/service/frontend/client_batch.h"
#include "core/service/frontend/numbering.h"

namespace mneme::node {

class Transaction {
 public:
  Transaction(Clients& clients, Router& router, const Client& client, ClientBatch& batch, SessionNumbering& numbering)
      : clients_(clients), router_(router), client_(client), batch_(batch), numbering_(numbering) {}

  bool is_open() const { return state_ != State::kNone; }
  size_t commands() const { return requests_.size() - watched_.size(); }
  size_t watched_keys() const { return watched_.size(); }
  bool is_held_by(const ClientPause& pause) const;  // True if the pause holds one of the queued commands.
  size_t memory_bytes() const;                      // for Buffers
  size_t allocated_bytes() const {                  // Like memory_bytes(), plus spare capacity.
    return bytes_ + overhead_bytes_ + requests_.capacity() * sizeof(ClientRequest);
  }
  // The database of the client's next command.
  uint8_t database() const { return is_open() ? database_ : client_.database; }

  // The commands. They answer through the batch. watch() and exec() may suspend.
  void watch(kv::Args args);
  void unwatch(kv::Args args);
  void multi(kv::Args args);
  void exec(kv::Args args);
  void discard(kv::Args args);

  // Keeps a command for EXEC and answers QUEUED, or refuses the command and aborts.
  void queue(const kv::CommandSpec& spec, kv::Args args);
  // These answer any command with an error, and make an open transaction fail.
  void answer_refusal(const kv::CommandSpec& spec, std::string_view why);
  // `reply` is the error reply from kv::CommandTable::check().
  void answer_malformed(std::string_view name, std::string_view reply);

  void abort();  // makes EXEC fail, if the transaction is open
  void clear();

 private:
  // kAborted: after MULTI and a command that was refused.
  enum class State : uint8_t { kNone, kQueueing, kAborted };

  // Appends a guard or a command, with a copy of its words. Returns null if the transaction would be too large.
  ClientRequest* add(const kv::CommandSpec& spec, kv::Args args);
  // These return the error if the command must be refused.
  std::optional<std::string> add_guards(kv::Args keys);
  std::optional<std::string> add_guards_at_once(kv::Args keys);
  std::optional<std::string> refuse_exec();

  void refuse_inside(std::string_view name);
  void submit();

  Clients& clients_;
  Router& router_;
  const Client& client_;
  ClientBatch& batch_;
  SessionNumbering& numbering_;

  State state_ = State::kNone;
  std::vector<ClientRequest> requests_;
  size_t bytes_ = 0;                                   // The encoded size of `requests_`.
  size_t overhead_bytes_ = 0;                          // The memory of their lists of words, and of `watched_`.
  std::set<std::pair<uint8_t, std::string>> watched_;  // the database and key of each guard
  bool lacks_guard_ = false;                           // a WATCH has failed, so EXEC acts as if its keys had changed
  uint8_t database_ = 0;                               // set by MULTI; a queued SELECT changes it
};

}  // namespace mneme::node
