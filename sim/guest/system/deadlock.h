// Finds threads of a guest that wait for each other for ever. An idle server also waits without a deadline, so only
// these states count:
//
//   a cycle of mutexes   each thread waits for a mutex of glibc that the next one holds; other threads may still run
//   a stuck process      it has several threads, all wait for a lock, a condition or each other's end, and it has
//                        neither a timer nor a child
//   a full pipe          a thread waits for room in a pipe, and all others of the machine wait for pipes, locks or
//                        children
//
// A deadlock among timed waits, or between machines, shows only as a client or a test that makes no progress.
#pragma once

#include "sim/guest/command.h"

namespace mneme::sim::guest {

// Returns a description of the deadlock. With `may_idle`, a stuck process does not count. Only observes.
std::optional<std::string> find_deadlock(Kernel& kernel, bool may_idle);

}  // namespace mneme::sim::guest
