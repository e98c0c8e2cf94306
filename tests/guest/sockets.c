// TCP, UDP on loopback, and Unix sockets.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <arpa/inet.h>
#include <sys/un.h>

static struct sockaddr_in address;
static char bytes[1000000];  // more than all buffers of a simulated connection hold

static int bound(int type) {
  const int fd = socket(AF_INET, type, 0);
  address = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  SHOW(bind(fd, &address, sizeof address));
  return getsockname(fd, &address, &(socklen_t){sizeof address}), fd;
}

// A child sends everything, ends its direction, and still gets a reply.
static void exchange(int listener, const struct sockaddr* to, socklen_t size) {
  SHOW(listen(listener, 5));
  const pid_t child = fork();
  if (child == 0) {
    const int fd = socket(to->sa_family, SOCK_STREAM, 0);
    _exit(connect(fd, to, size) || write(fd, bytes, sizeof bytes) < 0 || shutdown(fd, SHUT_WR)
              ? 1
              : read(fd, bytes, 1) + 1);
  }
  const int fd = accept(listener, 0, 0);
  SHOW(recv(fd, bytes, sizeof bytes, MSG_WAITALL));
  SHOW(read(fd, bytes, 1));
  SHOW(write(fd, "!", 1));
  SHOW(status_of(child));
}

int main(void) {
  const int listener = bound(SOCK_STREAM);
  exchange(listener, (struct sockaddr*)&address, sizeof address);
  SHOW(bind(socket(AF_INET, SOCK_STREAM, 0), &address, sizeof address));
  int fd = socket(AF_INET, SOCK_STREAM, 0), error = 0;
  SHOW(read(fd, bytes, 1));
  SHOW(connect(fd, &address, sizeof address));
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 20000}, sizeof(struct timeval));
  SHOW(read(fd, bytes, 1));
  close(listener);
  fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  SHOW(connect(fd, &address, sizeof address));
  SHOW(poll(&(struct pollfd){fd, POLLOUT, 0}, 1, -1));
  SHOW((getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error}), error));

  const struct sockaddr_un path = {AF_UNIX, "socket"};
  SHOW(bind(fd = socket(AF_UNIX, SOCK_STREAM, 0), &path, sizeof path));
  exchange(fd, (const struct sockaddr*)&path, sizeof path);

  const struct sockaddr_un slow = {AF_UNIX, "slow"};  // its queue is too short for all datagrams
  SHOW(bind(fd = socket(AF_UNIX, SOCK_DGRAM, 0), &slow, sizeof slow));
  if (fork() == 0) {
    for (int i = 0, own = socket(AF_UNIX, SOCK_DGRAM, 0); i < 30; ++i) sendto(own, "", 1, 0, &slow, sizeof slow);
    _exit(0);
  }
  for (int i = usleep(10000); i < 30; ++i) recv(fd, bytes, 1, 0);

  fd = bound(SOCK_DGRAM);
  SHOW(sendto(socket(AF_INET, SOCK_DGRAM, 0), "hello", 5, 0, &address, sizeof address));
  SHOW(recv(fd, bytes, 100, 0));
  SHOW(recv(fd, bytes, 100, MSG_DONTWAIT));
}
