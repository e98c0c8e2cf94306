// For LD_PRELOAD: makes each sync of a file take SYNC_DELAY_US microseconds longer, as on a cloud disk. Syncs of
// different threads, and those in an io_uring, overlap.
#include <dlfcn.h>
#include <liburing.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <string>
#include <thread>

namespace {

std::chrono::microseconds delay() {
  const char* text = std::getenv("SYNC_DELAY_US");
  return std::chrono::microseconds(text != nullptr ? std::stol(text) : 0);
}

const std::chrono::nanoseconds kDelay = delay();

int slow_sync(long call, int descriptor) {
  ::prctl(PR_SET_TIMERSLACK, 1);  // Makes the sleep as exact as the timer of an io_uring.
  std::this_thread::sleep_for(kDelay);
  return static_cast<int>(::syscall(call, descriptor));
}

bool syncs(const io_uring_sqe& entry) {
  return entry.opcode == IORING_OP_FSYNC || (entry.opcode == IORING_OP_WRITE && (entry.rw_flags & RWF_DSYNC) != 0);
}

}  // namespace

extern "C" int fsync(int descriptor) { return slow_sync(SYS_fsync, descriptor); }
extern "C" int fdatasync(int descriptor) { return slow_sync(SYS_fdatasync, descriptor); }

// For callers that submit each entry by itself. A sync is linked behind a timer, which leaves no result.
extern "C" int io_uring_submit(io_uring* ring) {
  static const auto submit = reinterpret_cast<decltype(&io_uring_submit)>(::dlsym(RTLD_NEXT, "io_uring_submit"));
  if (ring->sq.sqe_tail - ring->sq.sqe_head != 1) return submit(ring);
  io_uring_sqe& first = ring->sq.sqes[ring->sq.sqe_head & *ring->sq.kring_mask];
  if (!syncs(first)) return submit(ring);
  *::io_uring_get_sqe(ring) = first;
  __kernel_timespec time{.tv_sec = kDelay / std::chrono::seconds(1),
                         .tv_nsec = (kDelay % std::chrono::seconds(1)).count()};
  ::io_uring_prep_timeout(&first, &time, 0, IORING_TIMEOUT_ETIME_SUCCESS);
  ::io_uring_sqe_set_flags(&first, IOSQE_IO_LINK | IOSQE_CQE_SKIP_SUCCESS);
  return submit(ring) == 2 ? 1 : -EINVAL;
}
