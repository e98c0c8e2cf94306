// The difference that the fault `differing_replicas` puts into the state of one replica.
//
// The fault raises the last time that a script has seen to a microsecond before the replica's log time. That time is
// part of the digest, and checkpoints, snapshots and splits pass it on like any other state. But it is in the past, so
// no reply changes, and all oracles of clients judge such a run like any other. The next script that asks for the time
// overwrites it, and so does a cross-shard transaction.
//
// Log time has whole milliseconds, so the oracles know the difference by its 999 microseconds.
#pragma once

#include "core/kv/machine/state_machine.h"

namespace mneme::sim {

inline int64_t different_script_time_us(const kv::StateMachine& machine) {
  return 1000 * machine.store().log_time_ms() - 1;
}

inline bool can_make_different(const kv::StateMachine& machine) {
  return machine.scripts().last_time_us < different_script_time_us(machine) && !machine.is_busy();
}

inline void make_different(kv::StateMachine& machine) {
  machine.scripts().last_time_us = different_script_time_us(machine);
}

inline bool is_different(int64_t script_time_us) { return script_time_us % 1000 == 999; }

}  // namespace mneme::sim
