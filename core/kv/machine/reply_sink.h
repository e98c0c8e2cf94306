// What a state machine tells its caller while it applies an entry.
#pragma once

#include <memory>
#include <string>

#include "core/kv/batch.h"
#include "core/kv/internal.h"

namespace mneme::kv {

enum class Execution : uint8_t {
  kExecuted,  // executed now; the reply may be an error, for example if a value is not a number
  kRepeated,  // executed by an earlier entry, whose reply is repeated
  kRefused,   // not executed; all commands of a refused transaction get the same error
};

// A message that a transaction or script has published.
struct Publication {
  std::string channel;
  std::string message;
  bool is_sharded = false;
};

class StateMachine;

// Receives the replies while apply() executes a batch: begin(), then reply() for each command; or only stale(). The
// functions must not call the state machine.
class ReplySink {
 public:
  virtual ~ReplySink() = default;
  virtual void begin(const BatchHeader& /*header*/, size_t /*commands*/) {}
  // False if nobody waits for the replies. Reads are then not executed, unless a session keeps their replies.
  virtual bool listens() const { return true; }
  // Whether the lookups of these commands count as keyspace hits and misses of this node.
  virtual bool counts_lookups() const { return false; }
  // The id of the stream on which a client of this node has sent the command; 0: there is none.
  virtual uint64_t connection_of(size_t /*position*/) const { return 0; }
  // `position`: number of the command in the batch, from 0. `reply` is canonical and valid during the call.
  virtual void reply(size_t position, Execution outcome, std::string_view reply) = 0;
  // No command of the batch was executed, because the shard's slots have changed since the batch was routed.
  virtual void stale(const BatchHeader& /*header*/, size_t /*commands*/) {}
  // The current command has split the shard; its reply follows. `child` is the state of the new group at log index 1.
  // The log of that group has no entry at index 1 and begins at index 2.
  virtual void split(const SplitRequest& /*request*/, std::unique_ptr<StateMachine> /*child*/) {}

  // The effects of a unit that can no longer be undone. They precede its replies, on every replica and in every replay.
  virtual void published(const Publication& /*publication*/) {}
  virtual bool wants_changes() const { return false; }  // false: the next two are not called
  virtual void changed(uint64_t /*hash_of_key*/) {}     // a key of any database was written or deleted
  virtual void changed_all() {}                         // a database was emptied or swapped
};

}  // namespace mneme::kv
