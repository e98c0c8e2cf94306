// What the commands about sessions, shards and the shard map get. core/kv/internal.h describes those that only nodes
// send.
#pragma once

#include "core/kv/machine/state_machine.h"
#include "core/kv/session_id.h"

namespace mneme::kv {

struct MachineCall {
  StateMachine& machine;
  ReplySink& sink;
  size_t position;  // of the command in its batch

  // Unique in the group's log. SESSION OPEN assigns it.
  SessionId own_id() const { return SessionId(machine.applied().next().value << kSessionPositionBits | position); }
};

}  // namespace mneme::kv
