// System calls with which threads and processes wait for each other: futexes and System V semaphores.
#include <linux/futex.h>
#include <sys/sem.h>

#include <algorithm>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

bool is_shared(const Call& c) { return (c[1] & FUTEX_PRIVATE_FLAG) == 0; }

int64_t futex_wait(Call& c, bool absolute, uint32_t bits) {
  const auto timeout = c[3] == 0 ? timespec{} : c.get<timespec>(c[3]);
  if (!is_valid(timeout) || bits == 0) return -EINVAL;
  FutexWaiter waiter{c.thread, c[0], static_cast<uint32_t>(c[2]), bits, is_shared(c)};
  if (c.get<uint32_t>(c[0]) != waiter.expected || c.bad_address()) return -EAGAIN;
  c.kernel.futexes.push_back(&waiter);
  struct Leave {
    std::vector<FutexWaiter*>& waiters;
    FutexWaiter* waiter;
    ~Leave() { std::erase(waiters, waiter); }
  } leave{c.kernel.futexes, &waiter};
  const auto woken = [&] { return waiter.woken; };
  const ClockKind clock = c[1] & FUTEX_CLOCK_REALTIME ? ClockKind::kWall : ClockKind::kMonotonic;
  const Waited waited = c[3] == 0  ? c.wait({}, kNever, woken)
                        : absolute ? c.wait_until(clock, duration_of(timeout), woken)
                                   : c.wait({}, c.after(duration_of(timeout)), woken);
  if (waited == Waited::kSignal) return c[3] == 0 ? Tracee::kInterrupted : -EINTR;
  return waited == Waited::kReady ? 0 : -ETIMEDOUT;
}

bool waits_here(const Call& c, const FutexWaiter& waiter) {
  return !waiter.woken && waiter.address == c[0] && waiter.thread.process == c.thread.process;
}

int64_t futex_wake(Call& c, int max_woken, uint32_t bits) {
  if (bits == 0) return -EINVAL;
  int woken = 0;
  for (FutexWaiter* waiter : c.kernel.futexes) {
    if (woken == max_woken || !waits_here(c, *waiter) || !(waiter->bits & bits)) continue;
    waiter->woken = true;
    ++woken;
    waiter->thread.is_waiting = false;
    c.thread.gives_way |= !waiter->thread.has_written;
  }
  if (is_shared(c)) c.kernel.wake_changed_futexes();  // other processes may have another address for the futex
  return woken;
}

int64_t futex_requeue(Call& c, bool compares) {
  if (c.as_int(2) < 0 || c.as_int(3) < 0) return -EINVAL;
  if (compares && c.get<uint32_t>(c[0]) != static_cast<uint32_t>(c[5])) return -EAGAIN;
  const int64_t woken = futex_wake(c, c.as_int(2), FUTEX_BITSET_MATCH_ANY);
  int moved = 0;
  for (FutexWaiter* waiter : c.kernel.futexes) {
    if (moved == c.as_int(3) || !waits_here(c, *waiter)) continue;
    waiter->address = c[4];
    waiter->expected = c.get<uint32_t>(c[4]);
    ++moved;
  }
  return woken + moved;
}

int64_t futex_call(Call& c) {
  if (c[0] % sizeof(uint32_t) != 0) return -EINVAL;
  const auto bits = static_cast<uint32_t>(c[5]);
  switch (c.as_int(1) & FUTEX_CMD_MASK) {
    case FUTEX_WAIT: return futex_wait(c, false, FUTEX_BITSET_MATCH_ANY);
    case FUTEX_WAIT_BITSET: return futex_wait(c, true, bits);
    case FUTEX_WAKE: return futex_wake(c, std::max(c.as_int(2), 1), FUTEX_BITSET_MATCH_ANY);
    case FUTEX_WAKE_BITSET: return futex_wake(c, std::max(c.as_int(2), 1), bits);
    case FUTEX_REQUEUE: return futex_requeue(c, false);
    case FUTEX_CMP_REQUEUE: return futex_requeue(c, true);
    default: return c.unknown(fmt::format(" with operation {}", c.as_int(1) & FUTEX_CMD_MASK));
  }
}

// Tries again every millisecond instead of blocking.
int64_t change_semaphores(Call& c) {
  const Instant deadline = c.number == SYS_semtimedop ? deadline_at(c, c[3]) : kNever;
  const auto attempt = [&] {
    const OnStack no_time(c.thread.tracee, timespec{});
    return c.thread.tracee.execute(SYS_semtimedop, {c[0], c[1], c[2], no_time.address()});
  };
  for (;;) {
    const int64_t result = attempt();
    if (result != -EAGAIN || (c.get<sembuf>(c[1]).sem_flg & IPC_NOWAIT) || c.after(0ns) >= deadline) return result;
    if (c.wait({}, std::min(deadline, c.after(1ms))) == Waited::kSignal) return -EINTR;
  }
}

constexpr CallKind kFutexCalls[] = {
    {SYS_futex, futex_call},
    {SYS_semop, change_semaphores},
    {SYS_semtimedop, change_semaphores},
};

}  // namespace

std::span<const CallKind> futex_calls() { return kFutexCalls; }

}  // namespace mneme::sim::guest
