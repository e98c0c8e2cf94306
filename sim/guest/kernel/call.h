// One system call of a guest, and the table of the functions that answer calls.
//
// A function returns the call's result, which is -errno after an error, or kNative to let Linux execute the call. It
// may suspend. To support another call, add a row to the file of its family, such as calls/calls_time.cc:
//
//   {SYS_getcpu, [](Call& c) { return c.put(c[0], 0u), int64_t{0}; }},
//
// A call that Linux executes must not block, and its result must not depend on the host or on real time.
#pragma once

#include <sys/syscall.h>

#include <ctime>
#include <optional>

#include "sim/guest/kernel/kernel.h"

namespace mneme::sim::guest {

inline constexpr int64_t kNative = INT64_MIN;       // not after Call::execute()
inline constexpr int64_t kAgain = INT64_MIN + 1;    // call the same function again; it then checks its arguments anew
inline constexpr size_t kMaxCallBytes = 64 << 20;   // that one call moves; the rest of a longer one is left to the next

enum class Waited : uint8_t { kReady, kTimeout, kSignal };

// 0, or the error of a call that has blocked on a descriptor. One with a timeout is not repeated after a signal.
int64_t result_of_wait(Waited waited, Instant deadline);

class Call {
 public:
  Call(Kernel& its_kernel, Thread& its_thread)
      : kernel(its_kernel), thread(its_thread), number(thread.tracee.number()), arguments(thread.tracee.arguments()) {}

  uint64_t operator[](size_t i) const { return arguments[i]; }
  int as_int(size_t i) const { return static_cast<int>(arguments[i]); }

  // Access to the guest's memory. A bad address reads as zeros, and the call then ends with EFAULT. Writing to address
  // 0 does nothing, as for the optional results of calls.
  void read(uint64_t address, void* into, size_t bytes) { bad_address_ |= !thread.tracee.read(address, into, bytes); }
  void write(uint64_t address, const void* from, size_t bytes) {
    bad_address_ |= address != 0 && !thread.tracee.write(address, from, bytes);
  }
  template <class T>
  T get(uint64_t address) {
    T value{};
    return read(address, &value, sizeof value), value;
  }
  void put(uint64_t address, const auto& value) { write(address, &value, sizeof value); }
  std::string text(uint64_t address);  // up to its zero byte
  bool bad_address() const { return bad_address_; }

  // A copy of the guest's descriptor; none: there is no such descriptor.
  HostFd fd(int64_t guests) const;
  // Lets Linux execute the call with the present `arguments`, and returns its result.
  int64_t execute() { return thread.tracee.execute(number, arguments); }
  // Suspends as Readiness::wait() does, or until a signal is to be handled. `mask`: the address of the signals that are
  // blocked meanwhile; 0: those of the thread.
  Waited wait(std::span<pollfd> fds, Instant deadline, const std::function<bool()>& done = {}, uint64_t mask = 0);
  // The same until this clock shows `time`, whether by running or by a jump.
  Waited wait_until(ClockKind clock, Duration time, const std::function<bool()>& done = {});
  // The result of a call that is not repeated after Waited::kSignal.
  int64_t interrupted(uint64_t mask = 0);
  // Waits until the descriptor is ready, as far as O_NONBLOCK and the socket's timeout allow. Returns 0, or the error.
  int64_t wait_for(const HostFd& fd, short events, bool may_wait = true);
  // The end of SO_RCVTIMEO or SO_SNDTIMEO, which begins when the call first asks for it.
  Instant socket_deadline(timeval timeout);
  // Ends the guest with a sentence that names this call.
  int64_t unsupported();
  // The result of a call that the simulator does not know: ENOSYS and a remark in the report, or unsupported() if the
  // command is strict. `variant` follows the call's name in the remark.
  int64_t unknown(std::string_view variant = "");
  // The end of a timeout that begins now, as the guest's clock shows it.
  Instant after(Duration timeout) const;

  Kernel& kernel;
  Thread& thread;
  const long number;
  Arguments arguments;

 private:
  bool bad_address_ = false;
  std::optional<Instant> socket_deadline_;
};

inline bool is_valid(timespec time) { return time.tv_sec >= 0 && time.tv_nsec >= 0 && time.tv_nsec < 1'000'000'000; }
// Returns 0 if timers and sleeps can use this clock, or the error.
int64_t check_timer_clock(clockid_t clock);
// Saturate at a century.
Duration duration_of(timespec time);
inline Duration duration_of(timeval time) {
  return duration_of(timespec{time.tv_sec, time.tv_usec % 1'000'000'000 * 1000});
}
// Negative durations become 0.
timespec timespec_of(Duration duration);
inline timeval timeval_of(Duration duration) {
  return {timespec_of(duration).tv_sec, timespec_of(duration).tv_nsec / 1000};
}
// The end of the timespec at this address, from now on; kNever for address 0.
Instant deadline_at(Call& call, uint64_t address);

struct CallKind {
  long number;
  int64_t (*answer)(Call&);
  bool yields = true;  // other threads may run first; false for calls that are frequent and concern no other thread
};

template <int64_t kResult>
int64_t always(Call&) {
  return kResult;
}

std::span<const CallKind> process_calls();
std::span<const CallKind> user_calls();  // only for containers
std::span<const CallKind> sdk_calls();
std::span<const CallKind> time_calls();
std::span<const CallKind> timer_calls();
std::span<const CallKind> signal_calls();
std::span<const CallKind> futex_calls();
std::span<const CallKind> io_calls();
std::span<const CallKind> polling_calls();
std::span<const CallKind> file_calls();
std::span<const CallKind> socket_calls();

const CallKind* find_call(long number);  // null: not supported
// Calls that Linux executes without the simulator.
std::vector<long> unstopped_calls(const Command& command);

// `directory`: the guest's descriptor to which the path is relative, or AT_FDCWD. The result begins at the root of the
// sandbox, also after chroot().
std::string absolute_path(Call& call, int directory, const std::string& path);
// Opens with O_PATH, and never leaves the guest's root directory. The simulator has more rights than the guest, so it
// follows a guest's path in no other way.
HostFd open_in_guest(Call& call, const std::string& path);

// Answers the requests of ioctl() about interfaces and the queues of sockets; kNative for all others.
int64_t control_socket(Call& call);

// The guest's buffers of a call that reads or writes, or those of a list of iovecs; at most kMaxCallBytes.
std::vector<iovec> buffers_of(Call& call);
std::vector<iovec> buffers_at(Call& call, uint64_t address, size_t count);
Bytes gather(Call& call, std::span<const iovec> buffers);
// As write(), for any descriptor but a file of the simulated disk. May suspend.
int64_t write_bytes(Call& call, const HostFd& to, std::string_view bytes);
void raise_broken_pipe(Call& call);

}  // namespace mneme::sim::guest
