#include "sim/guest/host/readiness.h"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace mneme::sim::guest {

namespace {

bool any_ready(std::span<pollfd> fds) {
  int ready = 0;
  while (!fds.empty() && (ready = ::poll(fds.data(), fds.size(), 0)) < 0 && errno == EINTR) {
  }
  return ready > 0;
}

}  // namespace

bool Readiness::wait(std::span<pollfd> fds, Instant deadline, const std::function<bool()>& done, bool* is_asleep) {
  auto over = [&] { return any_ready(fds) || (done && done()); };
  if (deadline <= env_.clock.now() || (done && done())) return over();
  Waiter waiter{fds, done, fiber::Condition(env_.scheduler), deadline == kNever ? is_asleep : nullptr};
  waiters_.push_back(&waiter);
  struct Leave {
    std::vector<Waiter*>& waiters;
    Waiter* waiter;
    ~Leave() {
      std::erase(waiters, waiter);
      if (waiter->is_asleep) *waiter->is_asleep = false;
    }
  } leave{waiters_, &waiter};
  look();  // others may wait for what this fiber has just done
  if (std::ranges::any_of(fds, &pollfd::revents)) return true;
  // wait_until() asks before it suspends, but nothing has changed since the poll above.
  bool suspended = false;
  auto over_later = [&] { return std::exchange(suspended, true) && over(); };
  if (deadline == kNever) return waiter.woken.wait_until(over_later), true;
  return waiter.woken.wait_until(env_.clock.timers(), deadline, over_later) || over();
}

void Readiness::look() {
  all_.clear();
  for (const Waiter* waiter : waiters_) all_.insert(all_.end(), waiter->fds.begin(), waiter->fds.end());
  any_ready(all_);
  const pollfd* polled = all_.data();
  for (Waiter* waiter : waiters_) {
    bool over = waiter->done && waiter->done();
    for (pollfd& fd : waiter->fds) {
      fd.revents = polled++->revents;
      over |= fd.revents != 0;
    }
    if (waiter->is_asleep) *waiter->is_asleep = !over;
    if (over) waiter->woken.notify_one();
  }
}

}  // namespace mneme::sim::guest
