// A library for LD_PRELOAD that adds SHIFT_WALL_CLOCK_S seconds to the wall clock of a process. Sessions and times to
// live in a golden data directory depend on the day on which it was written.
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>
#include <ctime>

extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
  static const char* const kShift = std::getenv("SHIFT_WALL_CLOCK_S");
  const auto result = static_cast<int>(::syscall(SYS_clock_gettime, clock, time));
  if (result == 0 && clock == CLOCK_REALTIME && kShift) time->tv_sec += std::strtol(kShift, nullptr, 10);
  return result;
}
