// Reading clocks through the vdso: it agrees with the system calls, and time passes for a thread that spins.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <dlfcn.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>

static long by_vdso(clockid_t clock) {
  struct timespec now;
  clock_gettime(clock, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

static long by_call(clockid_t clock) {
  struct timespec now;
  syscall(SYS_clock_gettime, clock, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

static int agrees(clockid_t clock) {
  usleep(1000);
  const long before = by_call(clock), now = by_vdso(clock);
  return before <= now && now <= by_call(clock);
}

int main(void) {
  SHOW(dlvsym(dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD), "__vdso_clock_gettime", "LINUX_2.6") != NULL);
  for (clockid_t clock = 0; clock <= CLOCK_BOOTTIME; ++clock) SHOW(agrees(clock));
  const pid_t child = fork();
  if (child == 0) _exit(!agrees(CLOCK_MONOTONIC));
  SHOW(status_of(child));

  const long before = by_call(CLOCK_REALTIME) / 1000;
  struct timeval day;
  gettimeofday(&day, NULL);
  const long now = day.tv_sec * 1000000 + day.tv_usec;
  SHOW(before <= now && now <= by_call(CLOCK_REALTIME) / 1000);
  SHOW(labs(time(NULL) - day.tv_sec) < 10);

  int differing = 0, differing_cycles = 0;
  for (int pair = 0; pair < 300; ++pair) {
    differing += by_vdso(CLOCK_REALTIME) != by_vdso(CLOCK_REALTIME);
    differing_cycles += __builtin_ia32_rdtsc() != __builtin_ia32_rdtsc();
  }
  SHOW(differing > 0 && differing_cycles > 0);
  SHOW(nanosleep(&(struct timespec){0, 1500000000}, NULL));

  long reads = 0;
  for (const long end = by_vdso(CLOCK_MONOTONIC) + 2000000; by_vdso(CLOCK_MONOTONIC) < end;) ++reads;
  dprintf(1, "~ %ld\nthe time has passed\n", reads);
}
