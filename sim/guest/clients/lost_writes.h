// Finds the acknowledged writes that a history of registers has lost.
//
// A read misses a write if the read was called after the acknowledgement, and returns neither that write's value nor
// the value of a write that may have come later. The write is lost unless a later read returns its value. So a replica
// may lag, which linearizability forbids:
//
//   SET k a -> OK    GET k -> absent    GET k -> a          a stale read
//   SET k a -> OK    GET k -> a         GET k -> absent     a lost write
#pragma once

#include "sim/run/system.h"

namespace mneme::sim::guest {

// The property is "durability". The value after an incr or append depends on the order of writes, so a history that has
// one is judged by linearizable().
Verdict writes_survive(const check::History& history);

}  // namespace mneme::sim::guest
