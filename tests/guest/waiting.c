// epoll, poll, select, clocks and timers.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>

static long now_ms(clockid_t clock) {
  struct timespec now;
  return clock_gettime(clock, &now), now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int main(void) {
  const int epoll = epoll_create1(0), event = eventfd(0, EFD_NONBLOCK), timer = timerfd_create(CLOCK_MONOTONIC, 0);
  struct epoll_event got;
  eventfd_t count;
  epoll_ctl(epoll, EPOLL_CTL_ADD, event, &(struct epoll_event){EPOLLIN | EPOLLET, {.u32 = 1}});
  epoll_ctl(epoll, EPOLL_CTL_ADD, timer, &(struct epoll_event){EPOLLIN, {.u32 = 2}});
  const long begin = now_ms(CLOCK_MONOTONIC);
  SHOW(epoll_wait(epoll, &got, 1, 30));
  SHOW(now_ms(CLOCK_MONOTONIC) - begin >= 30);
  SHOW(eventfd_read(event, &count));
  eventfd_write(event, 5);
  SHOW((epoll_wait(epoll, &got, 1, -1), got.data.u32));
  timerfd_settime(timer, 0, &(struct itimerspec){.it_value = {0, 20000000}}, 0);
  SHOW((epoll_wait(epoll, &got, 1, -1), got.data.u32));
  SHOW((eventfd_read(timer, &count), count));

  struct pollfd fds[] = {{timer, POLLIN, 0}, {event, POLLIN, 0}, {99, POLLIN, 0}, {-1, POLLIN, 0}};
  SHOW(poll(fds, 1, 10));
  SHOW(poll(fds, 4, -1));
  for (int i = 0; i < 4; ++i) SHOW(fds[i].revents);
  fd_set readable;
  FD_ZERO(&readable);
  FD_SET(timer, &readable);
  FD_SET(event, &readable);
  SHOW(select(timer + 1, &readable, 0, 0, &(struct timeval){1, 0}));
  SHOW(FD_ISSET(event, &readable) && !FD_ISSET(timer, &readable));

  for (const long end = now_ms(CLOCK_REALTIME) + 3; now_ms(CLOCK_REALTIME) < end;) {  // time passes for a busy loop
  }
}
