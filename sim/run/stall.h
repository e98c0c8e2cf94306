// A stall: one thread of a stock program does not run for a while, as on a busy machine. Case files write it like this:
//
//   on=db1 thread=1.2 before=futex nth=3 for=1200us
//   on=db1 thread=1.2 after=start nth=1 at=libc.so.6+0x8c3f0 hit=2 for=5us
//
// Thread 1 is that of the machine's first command, and 1.2 is the second thread or process that it has made. The first
// stall strikes before the thread's third call of futex. The second waits until the thread has started, and strikes
// when it then comes to that offset of the file for the second time. None of these numbers counts what other threads
// do, so a stall keeps its place when others are left out.
#pragma once

#include <compare>
#include <string>
#include <string_view>

#include "core/base/error.h"
#include "core/base/time.h"

namespace mneme::sim {

// A moment in the life of a thread.
struct ThreadMoment {
  std::string machine;
  std::string thread;
  bool is_after = false;
  std::string call;  // the name of a system call, or "start"
  uint64_t nth = 1;  // Counts the thread's calls of that name.

  auto operator<=>(const ThreadMoment&) const = default;
};

inline constexpr Duration kLongestStall = std::chrono::hours(1);

// A stall with this thread name strikes whichever thread makes its Stall::hit. Hits are counted in each process, from
// when that process first shares its memory. Shrinking tries this, because it may take many other stalls to get one
// particular thread to a place.
inline constexpr char kAnyThread[] = "any";
inline ThreadMoment moment_of_any_thread(std::string machine) {
  return {std::move(machine), kAnyThread, true, "start"};
}

struct Stall {
  ThreadMoment moment;
  std::string file = {};  // Has '?' for blanks and unprintable bytes. If empty, the stall strikes at the moment itself.
  uint64_t offset = 0;
  uint64_t hit = 0;
  // Whole microseconds. With 0 the thread continues at once, but the trace still shows the place.
  Duration duration = {};
};

std::string words_of(const Stall& stall);
// Parses the form of words_of(). Fails with kInvalid and a message that says what is wrong.
Result<Stall> stall_from(std::string_view line);

}  // namespace mneme::sim
