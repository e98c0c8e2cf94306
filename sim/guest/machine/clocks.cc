#include "sim/guest/machine/clocks.h"

#include <sys/mman.h>

#include <algorithm>

namespace mneme::sim::guest {

ClockKind kind_of_clock(clockid_t clock) {
  switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
    case CLOCK_TAI: return ClockKind::kWall;
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_RAW:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_BOOTTIME: return ClockKind::kMonotonic;
    case CLOCK_PROCESS_CPUTIME_ID:
    case CLOCK_THREAD_CPUTIME_ID: return ClockKind::kCpu;
    // A negative id names the CPU clock of a given process or thread.
    default: return clock < 0 ? ClockKind::kCpu : ClockKind::kInvalid;
  }
}

Clocks::Clocks(Env& env, Machine& machine, const HostFd& root)
    : env_(env), machine_(machine), steady_(machine.world(), machine.actor(), 0, 0) {
  const HostFd file(::openat(root.get(), &kVdsoPath[1], O_RDWR));
  void* page = ::mmap(nullptr, kVdsoPage, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), kVdsoPage);
  CHECK(page != MAP_FAILED);
  shared_ = static_cast<VdsoClocks*>(page);
  shared_->free_reads = INT64_MAX;
  machine_.process()->after_wall_jump = [this] { wall_jumped(); };
}

Clocks::~Clocks() {
  machine_.process()->after_wall_jump = {};
  ::munmap(shared_, kVdsoPage);
}

Duration Clocks::wall_of_machine() const {
  return std::chrono::milliseconds(kEpochMs + machine_.options().wall_offset_ms) + Duration(machine_.world().now());
}

void Clocks::update() {
  const Duration monotonic = env_.clock.now() - Instant();
  shared_->monotonic_ns = std::max(shared_->monotonic_ns, monotonic.count());
  shared_->wall_ns = std::max(shared_->wall_ns, wall_of_machine().count());
  shared_->limit_ns = (monotonic + kMaxLead).count();
}

Duration Clocks::now(ClockKind kind) {
  update();
  return Duration(kind == ClockKind::kWall ? shared_->wall_ns : shared_->monotonic_ns);
}

Duration Clocks::read(ClockKind kind) {
  auto may_advance = [this] {
    update();
    return shared_->monotonic_ns < shared_->limit_ns;
  };
  if (!may_advance()) spend(kMaxLead);
  if (may_advance()) {
    shared_->monotonic_ns += kVdsoStep;
    shared_->wall_ns += kVdsoStep;
  }
  return now(kind);
}

bool Clocks::has_running_timer() const {
  return std::ranges::any_of(timers_, [](const GuestTimer* timer) { return timer->armed(); });
}

void Clocks::wall_jumped() {
  shared_->wall_ns = 0;  // lets update() go back
  for (GuestTimer* timer : timers_) {
    if (timer->kind_ == ClockKind::kWall) timer->queue().arm(*timer, steady_.now());
    if (timer->after_wall_jump) timer->after_wall_jump();
  }
}

GuestTimer::GuestTimer(Clocks& clocks)
    : Timer([](Timer& fired) { static_cast<GuestTimer&>(fired).schedule(); }), clocks_(clocks) {
  clocks_.timers_.push_back(this);
}

GuestTimer::~GuestTimer() { std::erase(clocks_.timers_, this); }

fiber::TimerQueue& GuestTimer::queue() const {
  return kind_ == ClockKind::kWall ? clocks_.steady_.timers() : clocks_.env_.clock.timers();
}

void GuestTimer::set(ClockKind kind, Duration due, Duration interval) {
  stop(interval);
  kind_ = kind;
  due_ = due;
  if (kind != ClockKind::kCpu) schedule();
}

void GuestTimer::stop(Duration interval) {
  if (armed()) queue().disarm(*this);
  kind_ = ClockKind::kInvalid;
  interval_ = interval;
}

Duration GuestTimer::left() const {
  if (!runs()) return 0ns;
  return kind_ == ClockKind::kCpu ? due_ : std::max<Duration>(due_ - clocks_.now(kind_), 1us);
}

// Reports the expirations that are due, and arms the timer for the next one.
void GuestTimer::schedule() {
  constexpr Duration kShortestWait = 10us;  // shorter intervals are reported together
  const Duration now = clocks_.now(kind_);
  const int64_t count = now < due_ ? 0 : interval_ == 0ns ? 1 : 1 + (now - due_) / interval_;
  due_ += count * interval_;
  const Duration next = std::max(due_, now + kShortestWait);
  if (now >= due_)
    stop();
  else if (kind_ == ClockKind::kWall)
    queue().arm(*this, clocks_.steady_.now() + (next - clocks_.wall_of_machine()));
  else
    queue().arm(*this, Instant() + next);
  if (count > 0) expired(static_cast<uint64_t>(count));
}

}  // namespace mneme::sim::guest
