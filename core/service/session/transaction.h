// What a connection keeps for its next EXEC: a guard for each watched key, and the commands since MULTI.
//
// WATCH reads a token for the state of a key. The guard `mneme.unchanged key token` precedes the commands in the
// transaction's log entry, and the state machine executes nothing if a guard fails. So no shard knows who watches, and
// a WATCH outlasts changes of leader.
#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/base/tuning.h"
#include "core/service/session/client_request.h"

namespace mneme::node {

struct Transaction {
  // kAborted: after MULTI and a command that was refused, so EXEC must fail.
  enum class State : uint8_t { kNone, kQueueing, kAborted };

  bool is_open() const { return state != State::kNone; }
  size_t commands() const { return requests.size() - watched.size(); }
  size_t memory_bytes() const { return bytes + requests.size() * sizeof(ClientRequest); }

  // Appends a guard or a command, with a copy of its words. Null: the transaction would be too large.
  ClientRequest* add(const kv::CommandSpec& spec, kv::Args args, uint8_t in_database, const Tuning& tuning);
  void abort();  // if it is open
  void clear();

  State state = State::kNone;
  std::vector<ClientRequest> requests;
  size_t bytes = 0;                                   // of `requests`, when they are encoded
  std::set<std::pair<uint8_t, std::string>> watched;  // the database and key of each guard
  bool lacks_guard = false;                           // a WATCH has failed, so EXEC acts as if its keys had changed
  uint16_t slot = kv::kNoSlot;                        // hash slot of the commands' keys
  uint8_t database = 0;                               // of the next command; a queued SELECT changes it
};

}  // namespace mneme::node
