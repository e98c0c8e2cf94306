// Clocks, sleeps, alarms, timerfds, POSIX timers and futexes with timeouts.
//
// A timer is set either far into the future, or so that it expires at once; then the step waits for the expiration.
#include <fcntl.h>
#include <linux/futex.h>
#include <poll.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>

#include "tests/guest/sequences/sequence.h"

enum { kSlots = 3, kFar = 1000 };  // kFar: seconds
static struct Slot { int id, clock; } fds[kSlots], timers[kSlots];
static int epoll;
static sigset_t all;

void begin(void) {
  sigfillset(&all);
  sigdelset(&all, SIGCHLD);
  sigprocmask(SIG_BLOCK, &all, NULL);
  alarm(0);
  epoll = epoll_create1(0);
  for (int i = 0; i < kSlots; ++i) fds[i].id = timers[i].id = -1;
}

static int some_clock(void) {
  return below(5) ? ONE_OF(CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_BOOTTIME)
                  : ONE_OF(CLOCK_MONOTONIC_RAW, CLOCK_REALTIME_COARSE, CLOCK_TAI, 10, 99);
}

static long now_of(int clock) {
  struct timespec now = {0};
  clock_gettime(clock, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

static struct timespec time_of(long ns) { return (struct timespec){ns / 1000000000, ns % 1000000000}; }
static struct timespec invalid_time(void) {
  return below(2) ? (struct timespec){-1, 0} : (struct timespec){0, ONE_OF(-1, 1000000000)};
}
static long roughly(long seconds) { return (seconds + 50) / 100 * 100; }

static void note_setting(struct itimerspec setting) {
  note("left %ld, interval %ld", roughly(setting.it_value.tv_sec), setting.it_interval.tv_sec);
}

// For timerfd_settime() and timer_settime(). Returns whether the timer expires at once.
static bool set(long call, struct Slot slot) {
  const bool absolute = below(2);
  const long base = absolute ? now_of(slot.clock) : 0;
  struct itimerspec wanted = {{ONE_OF(0, 2 * kFar), 0}}, old = {0};
  const int kind = below(8);
  if (kind < 2) wanted.it_value = time_of(base + 100000);
  if (kind == 2)  // several intervals ago, if the clock is that old
    wanted.it_value = time_of(absolute && slot.clock == CLOCK_REALTIME ? base - 5L * kFar * 1000000000L : base + 1);
  if (kind == 3 || kind == 4) wanted.it_value = time_of(base + kFar * 1000000000L);
  if (kind == 5) *(below(2) ? &wanted.it_value : &wanted.it_interval) = invalid_time();
  const long result = answer(syscall(call, slot.id, absolute, &wanted, &old), "%s(%d, absolute %d, kind %d, every %ld)",
                             call == SYS_timer_settime ? "timer_settime" : "timerfd_settime", slot.id, absolute, kind,
                             wanted.it_interval.tv_sec);
  note_setting(old);
  return result == 0 && kind <= 2;
}

static void take_signal(void) {
  siginfo_t info = {0};
  answer(sigtimedwait(&all, &info, &(struct timespec){5, 0}), "sigtimedwait");
  note("code %d, timer %d, overrun %d, value %d", info.si_code, info.si_timerid, info.si_overrun, info.si_int);
}

// --- Timerfds

static void make_fd(void) {
  struct Slot* slot = &fds[below(kSlots)];
  close(slot->id);
  slot->clock = some_clock();
  const int flags = TFD_NONBLOCK | ONE_OF(0, 0, TFD_CLOEXEC, TFD_CLOEXEC, 1);
  slot->id = answer(timerfd_create(slot->clock, flags), "timerfd_create(%d, %#x)", slot->clock, flags);
  answer(fcntl(slot->id, F_GETFD), "F_GETFD");
}

static void set_fd(void) {
  const struct Slot slot = below(20) ? fds[below(kSlots)] : (struct Slot){epoll};
  if (set(SYS_timerfd_settime, slot)) answer(poll(&(struct pollfd){slot.id, POLLIN}, 1, 5000), "poll");
}

static void read_fd(void) {
  const int fd = fds[below(kSlots)].id, bytes = ONE_OF(8, 8, 16, 4);
  long counts[2] = {0};
  struct itimerspec setting = {0};
  answer(read(fd, counts, bytes), "read(%d, %d)", fd, bytes);
  note("count %ld", counts[0]);
  answer(timerfd_gettime(fd, &setting), "timerfd_gettime");
  note_setting(setting);
}

static void copy_fd(void) {
  struct Slot *to = &fds[below(kSlots)], from = fds[below(kSlots)];
  answer(close(to->id), "close(%d)", to->id);
  *to = (struct Slot){answer(dup(from.id), "dup(%d)", from.id), from.clock};
}

static void watch_fd(void) {
  const int fd = fds[below(kSlots)].id, operation = ONE_OF(EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_MOD, EPOLL_CTL_DEL);
  struct epoll_event event = {EPOLLIN | ONE_OF(0, EPOLLOUT, EPOLLET, EPOLLONESHOT), {.fd = fd}};
  answer(epoll_ctl(epoll, operation, fd, &event), "epoll_ctl(%d, %d, %#x)", operation, fd, event.events);
}

static void poll_fds(void) {
  struct epoll_event events[64];
  struct pollfd one = {fds[below(kSlots)].id, POLLIN | POLLOUT};
  answer(epoll_wait(epoll, events, COUNT(events), 0), "epoll_wait");
  answer(poll(&one, 1, 0), "poll(%d)", one.fd);
  note("events %#x", one.revents);
}

// --- POSIX timers and alarms

static void make_timer(void) {
  struct Slot* slot = &timers[below(kSlots)];
  answer(syscall(SYS_timer_delete, slot->id), "timer_delete(%d)", slot->id);
  struct sigevent event = {.sigev_value.sival_int = below(100)};
  event.sigev_signo = below(10) ? ONE_OF(SIGUSR1, SIGRTMIN) : ONE_OF(0, 65);
  event.sigev_notify = below(10) ? ONE_OF(SIGEV_SIGNAL, SIGEV_THREAD_ID) : 9;
  event._sigev_un._tid = below(10) ? gettid() : getppid();
  *slot = (struct Slot){-1, some_clock()};
  answer(syscall(SYS_timer_create, slot->clock, below(5) ? &event : NULL, &slot->id), "timer_create(%d, %d, %d)",
         slot->clock, event.sigev_notify, event.sigev_signo);
}

static void set_timer(void) {
  if (set(SYS_timer_settime, timers[below(kSlots)])) take_signal();
}

static void ask_timer(void) {
  const int id = timers[below(kSlots)].id;
  struct itimerspec setting = {0};
  answer(syscall(SYS_timer_gettime, id, &setting), "timer_gettime(%d)", id);
  note_setting(setting);
  answer(syscall(SYS_timer_getoverrun, id), "timer_getoverrun");
}

static void set_alarm(void) {
  if (below(3) == 0) return note("alarm %ld", roughly(alarm(ONE_OF(0, kFar))));
  struct itimerval wanted = {{ONE_OF(0, 2 * kFar), 0}}, old = {0};
  wanted.it_value.tv_sec = ONE_OF(0, kFar);
  wanted.it_value.tv_usec = ONE_OF(0, 0, 100, 100, -1, 1000000);
  const long result = answer(setitimer(below(10) ? ITIMER_REAL : 3, &wanted, &old), "setitimer(%ld, %ld)",
                             wanted.it_value.tv_sec, wanted.it_value.tv_usec);
  note_setting((struct itimerspec){{old.it_interval.tv_sec}, {old.it_value.tv_sec}});
  if (result == 0 && wanted.it_value.tv_sec == 0 && wanted.it_value.tv_usec != 0) take_signal();
}

// A child shares the timerfds, but inherits no other timer.
static void ask_in_child(void) {
  fflush(stdout);
  if (fork() != 0) return (void)wait(NULL);
  ask_timer();
  read_fd();
  note("alarm %u", alarm(0));
  exit(0);
}

// --- Waiting

static void sleep_briefly(void) {
  const int clock = some_clock(), absolute = below(2);
  const long length = ONE_OF(0, 1, 600000), end = now_of(clock) + length;
  const struct timespec time = below(5) ? time_of(absolute ? end : length) : invalid_time();
  if (answer(syscall(SYS_clock_nanosleep, clock, absolute, &time, NULL), "clock_nanosleep(%d, %d)", clock, absolute) ==
      0)
    note("long enough: %d", now_of(clock) >= end);
}

static void use_futex(void) {
  static int words[3];
  const int operation = ONE_OF(FUTEX_WAIT, FUTEX_WAIT_BITSET, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, FUTEX_WAKE,
                               FUTEX_WAKE_BITSET, FUTEX_CMP_REQUEUE);
  const int clock = operation & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  const int offset = below(10) == 0, value = below(2), last = below(3);
  const long length = 20000, end = now_of(clock) + length;
  const struct timespec time = below(5) ? time_of(operation == FUTEX_WAIT ? length : end) : invalid_time();
  const long result = answer(syscall(SYS_futex, (char*)words + offset, operation, value,
                                     operation == FUTEX_CMP_REQUEUE ? NULL : &time, &words[2], last),
                             "futex(+%d, %d, %d, %d)", offset, operation, value, last);
  if (result < 0 && errno == ETIMEDOUT) note("long enough: %d", now_of(clock) >= end);
}

const struct Step kSteps[] = {{4, make_fd},      {6, set_fd},
                              {4, read_fd},      {1, copy_fd},
                              {3, watch_fd},     {3, poll_fds},
                              {4, make_timer},   {5, set_timer},
                              {3, ask_timer},    {3, set_alarm},
                              {1, ask_in_child}, {2, sleep_briefly},
                              {2, use_futex},    {0}};
