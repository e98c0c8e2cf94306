// A guest that waits in five ways until the same time of day. Prints by how many milliseconds jumps of the wall clock
// have lengthened each wait.
#define _GNU_SOURCE
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static long ms_of(clockid_t clock) {
  struct timespec now;
  clock_gettime(clock, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void wait_until(int way, struct itimerspec end) {
  sem_t never;
  timer_t timer;
  long count;
  sigset_t all;
  const int fd = timerfd_create(CLOCK_REALTIME, 0);
  switch (way) {
    case 0:  // the reference for the other ways
      while (ms_of(CLOCK_REALTIME) < end.it_value.tv_sec * 1000) usleep(20000);
      break;
    case 1: clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &end.it_value, NULL); break;
    case 2:
      sem_init(&never, 0, 0);
      sem_timedwait(&never, &end.it_value);
      break;
    case 3:
      timerfd_settime(fd, TFD_TIMER_ABSTIME, &end, NULL);
      (void)!read(fd, &count, sizeof count);
      break;
    default:
      sigfillset(&all);
      sigprocmask(SIG_BLOCK, &all, NULL);
      timer_create(CLOCK_REALTIME, NULL, &timer);
      timer_settime(timer, TIMER_ABSTIME, &end, NULL);
      sigwaitinfo(&all, NULL);
  }
}

int main(void) {
  const struct itimerspec end = {.it_value = {time(NULL) + 15}};
  const long expected = ms_of(CLOCK_MONOTONIC) + end.it_value.tv_sec * 1000 - ms_of(CLOCK_REALTIME);
  for (int way = 0; way < 5; ++way) {
    if (fork() != 0) continue;
    wait_until(way, end);
    printf("%ld\n", ms_of(CLOCK_MONOTONIC) - expected);
    return 0;
  }
  pause();
}
