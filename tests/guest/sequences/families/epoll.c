// epoll, poll and select over TCP, UDP, Unix sockets, pipes, eventfds and other epoll instances.
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/wait.h>

#include "tests/guest/sequences/sequence.h"

// Descriptors have fixed numbers: the instances, a listener, and pairs of connected ends.
enum { kInstance = 10, kInstances = 2, kListener = 12, kEnd = 13, kEnds = 4, kAfterLast = kEnd + kEnds };
enum { kMostEvents = 100 };

static struct sockaddr_in listening;

static int draw_instance(void) { return kInstance + (below(4) == 0); }
static int draw_end(void) { return kEnd + below(kEnds); }
static int draw_any(void) { return below(3) > 0 ? draw_end() : kInstance + below(kAfterLast - kInstance); }

static void place(int fd, int number) {
  dup2(fd, number);
  close(fd);
  fcntl(number, F_SETFL, O_NONBLOCK);
  settle();
}

// --- Making and closing descriptors

static int bound_socket(int type, struct sockaddr_in* address) {
  static int made;  // each socket has its own address, so that none inherits the peers of a closed one
  const int fd = socket(AF_INET, type, 0);
  *address = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK + made++)}};
  setsockopt(fd, SOL_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (bind(fd, address, sizeof *address) != 0) abort();
  getsockname(fd, address, &(socklen_t){sizeof *address});
  return fd;
}

static void make_pair(void) {
  const int first = kEnd + 2 * below(kEnds / 2);
  struct sockaddr_in addresses[2];
  int ends[2];
  switch (below(8)) {
    case 0: answer(pipe(ends), "a pipe at %d", first); break;
    case 1: answer(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), "Unix sockets at %d", first); break;
    case 2:
      ends[0] = answer(eventfd(0, 0), "an eventfd at %d", first);
      ends[1] = dup(ends[0]);
      break;
    case 3:
      for (int i = 0; i < 2; ++i) ends[i] = bound_socket(SOCK_DGRAM, &addresses[i]);
      for (int i = 0; i < 2; ++i)
        answer(connect(ends[i], &addresses[1 - i], sizeof *addresses), "UDP at %d", first + i);
      break;
    default:
      ends[0] = bound_socket(SOCK_STREAM, addresses);
      answer(connect(ends[0], &listening, sizeof listening), "TCP at %d", first);
      settle();
      ends[1] = accept(kListener, NULL, NULL);
  }
  for (int i = 0; i < 2; ++i) place(ends[i], first + i);
}

static void change_interest(int instance, int operation, int fd) {
  struct epoll_event event = {ONE_OF(EPOLLIN, EPOLLIN, EPOLLOUT, EPOLLIN | EPOLLOUT | EPOLLRDHUP, EPOLLRDHUP, 0)};
  event.events |= ONE_OF(0, 0, EPOLLET, EPOLLET, EPOLLONESHOT, EPOLLET | EPOLLONESHOT);
  // Linux also wakes an outer instance for events that are gone by then, and only one of several exclusive instances.
  if (fd < kListener) event.events &= ~EPOLLET;
  if (instance == kInstance && below(15) == 0) event.events |= EPOLLEXCLUSIVE;
  event.data.u64 = fd + 100 * below(2);
  answer(epoll_ctl(instance, operation, fd, &event), "epoll_ctl(%d, %d, %d, %#x, %d)", instance, operation, fd,
         event.events, event.data.fd);
}

// As nginx does, registers the socket first.
static void connect_later(void) {
  const int fd = draw_end();
  struct sockaddr_in own, to = listening;
  if (below(2)) to.sin_port = htons(1);
  place(bound_socket(SOCK_STREAM, &own), fd);
  change_interest(draw_instance(), EPOLL_CTL_ADD, fd);
  answer(connect(fd, &to, sizeof to), "connect(new %d, %s)", fd, to.sin_port == htons(1) ? "nobody" : "the listener");
  settle();
}

static void accept_one(void) {
  const int number = draw_end(), fd = answer(accept(kListener, NULL, NULL), "accept() at %d", number);
  if (fd >= 0) place(fd, number);
}

static void close_one(void) {
  const int fd = draw_end();
  answer(close(fd), "close(%d)", fd);
  settle();
}

static void copy_one(void) {
  const int from = draw_end(), to = draw_end();
  answer(dup2(from, to), "dup2(%d)", from);
  settle();
}

static void renew_instance(void) {
  const int number = draw_instance();
  place(answer(epoll_create1(0), "a new instance at %d", number), number);
}

// --- Causing events

static void write_some(void) {
  const int fd = draw_end();
  answer(write(fd, &(uint64_t){1}, sizeof(uint64_t)), "write(%d)", fd);
  settle();
}

static void read_some(void) {
  char got[1000];
  const int fd = draw_end(), size = ONE_OF(8, sizeof got);
  answer(read(fd, got, size), "read(%d, %d)", fd, size);
}

static void shut_one(void) {
  const int fd = draw_end(), how = ONE_OF(SHUT_RD, SHUT_WR, SHUT_WR, SHUT_RDWR);
  answer(shutdown(fd, how), "shutdown(%d, %d)", fd, how);
  settle();
}

// --- Waiting

static void control(void) {
  const int instance = below(30) == 0 ? draw_end() : draw_instance();
  const int operation =
      ONE_OF(EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_MOD, EPOLL_CTL_MOD, EPOLL_CTL_DEL);
  change_interest(instance, operation, draw_any());
}

static void control_in_child(void) {
  if (fork() == 0) {
    control();
    _exit(0);
  }
  wait(NULL);
}

static int compare_events(const void* a, const void* b) { return memcmp(a, b, sizeof(struct epoll_event)); }

static void wait_for_events(void) {
  struct epoll_event events[kMostEvents];
  const int instance = draw_instance(), room = below(40) == 0 ? 0 : kMostEvents, timeout = below(20) == 0;
  const int count = answer(epoll_wait(instance, events, room, timeout), "epoll_wait(%d, %d)", instance, room);
  if (count > 0) qsort(events, count, sizeof *events, compare_events);
  for (int i = 0; i < count; ++i) note("%d has %#x", events[i].data.fd, events[i].events);
}

static void poll_some(void) {
  struct pollfd fds[3];
  for (int i = 0; i < COUNT(fds); ++i) {
    fds[i].fd = below(10) == 0 ? -1 : draw_any();
    fds[i].events = ONE_OF(0, POLLIN, POLLOUT, POLLIN | POLLOUT | POLLRDHUP | POLLPRI);
  }
  const struct timespec timeout = {0, ONE_OF(0, 1000, -1)};
  if (answer(below(2) ? poll(fds, COUNT(fds), 0) : ppoll(fds, COUNT(fds), &timeout, NULL), "poll()") < 0) return;
  for (int i = 0; i < COUNT(fds); ++i) note("%d has %#x of %#x", fds[i].fd, fds[i].revents, fds[i].events);
}

static void select_some(void) {
  fd_set sets[3] = {0};
  const int fds[] = {draw_any(), draw_any(), draw_any()};
  for (int i = 0; i < COUNT(sets); ++i) FD_SET(fds[i], &sets[i]);
  struct timeval timeout = {0, ONE_OF(0, 100)};
  if (answer(select(kAfterLast, sets, sets + 1, sets + 2, &timeout), "select(%d, %d, %d)", fds[0], fds[1], fds[2]) == 0)
    note("%ld us are left", timeout.tv_usec);
  note("%d %d %d", FD_ISSET(fds[0], &sets[0]), FD_ISSET(fds[1], &sets[1]), FD_ISSET(fds[2], &sets[2]));
}

void begin(void) {
  signal(SIGPIPE, SIG_IGN);
  for (int i = 0; i < kInstances; ++i) place(epoll_create1(0), kInstance + i);
  place(bound_socket(SOCK_STREAM, &listening), kListener);
  listen(kListener, 1000);
  for (int i = 0; i < kEnds; ++i) make_pair();
}

const struct Step kSteps[] = {
    {25, wait_for_events}, {25, control},    {15, write_some},    {10, read_some},       {4, make_pair},
    {4, poll_some},        {4, select_some}, {3, shut_one},       {2, close_one},        {2, copy_one},
    {2, connect_later},    {2, accept_one},  {1, renew_instance}, {1, control_in_child}, {0}};
