// The context that commands about sessions, shards and the shard map receive. core/kv/entries/internal.h describes the
// commands that only nodes send.
#pragma once

#include "core/kv/machine/state_machine.h"
#include "core/kv/state/session_id.h"

namespace mneme::kv {

struct MachineCall {
  StateMachine& machine;
  ReplySink& sink;
  size_t position;  // The command's index in its batch.

  // Unique in the group's log. SESSION OPEN assigns it.
  SessionId own_id() const { return SessionId(machine.applied().next().value << kSessionPositionBits | position); }
};

}  // namespace mneme::kv
