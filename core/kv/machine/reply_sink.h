// What a state machine tells its caller while it applies an entry.
#pragma once

#include <memory>
#include <string>

#include "core/kv/effects/effects.h"
#include "core/kv/entries/batch.h"
#include "core/kv/entries/internal.h"
#include "core/kv/replies/refusal.h"

namespace mneme::kv {

enum class Execution : uint8_t {
  kExecuted,  // executed now; the reply may be an error, for example if a value is not a number
  kRepeated,  // executed by an earlier entry, whose reply is repeated
  kRefused,   // not executed; all commands of a refused transaction get the same error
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
  // True on only one replica, so that the uses of a key on all nodes add up. Several may listen.
  virtual bool counts_uses() const { return true; }
  // `position` is the command's index in the batch. `reply` is canonical, and valid only during the call.
  virtual void reply(size_t position, Execution outcome, std::string_view reply) = 0;
  // Takes the place of reply(). `outcome` is kExecuted if the unit was begun, and a session keeps the refusal.
  virtual void refused(size_t position, Execution outcome, const Refusal& refusal) {
    std::string error;
    put_refusal(error, refusal);
    reply(position, outcome, error);
  }
  // No command of the batch was executed, because the shard's slots have changed since the batch was routed.
  virtual void stale(const BatchHeader& /*header*/, size_t /*commands*/) {}
  // The current command has split the shard; its reply follows. `child` is the state of the new group at log index 1.
  // The log of that group has no entry at index 1 and begins at index 2.
  virtual void split(const SplitRequest& /*request*/, std::unique_ptr<StateMachine> /*child*/) {}

  virtual WantedEffects wanted_effects() const { return {}; }
  virtual bool wants_changed_keys() const { return false; }
  // Reports the effects, if any, of a unit that can no longer be undone; the sink may take them. The call precedes the
  // unit's replies, on every replica and in every replay. `position` is the index of the unit's last command, or
  // nullopt for the removal of expired keys.
  virtual void announce(Effects& /*effects*/, std::optional<size_t> /*position*/) {}
};

}  // namespace mneme::kv
