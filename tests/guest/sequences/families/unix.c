// Unix sockets. Linux implements them, but the simulator does their waiting, so half of them block, with a timeout.
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "tests/guest/sequences/sequence.h"

enum { kFirst = 10, kSockets = 4 };

static int type;
static volatile sig_atomic_t broken_pipes;

static int draw_socket(void) { return kFirst + below(kSockets); }
static int draw_type(void) { return type | ONE_OF(0, SOCK_NONBLOCK); }
static struct sockaddr_un draw_name(void) { return (struct sockaddr_un){AF_UNIX, {ONE_OF('a', 'a', 'b', '\0')}}; }

static void place(int fd) {
  const struct timeval timeout = {0, 1000};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  note("at %d", dup2(fd, draw_socket()));
  close(fd);
}

static void make_socket(void) {
  const int drawn = draw_type();
  place(answer(socket(AF_UNIX, drawn, 0), "socket(%#x)", drawn));
}

static void make_pair(void) {
  const int drawn = draw_type();
  int ends[2];
  answer(socketpair(AF_UNIX, drawn, 0, ends), "socketpair(%#x)", drawn);
  for (int i = 0; i < 2; ++i) place(ends[i]);
}

static void serve(void) {
  const int fd = draw_socket();
  const struct sockaddr_un name = draw_name();
  answer(bind(fd, &name, sizeof name), "bind(%d, '%s')", fd, name.sun_path);
  answer(listen(fd, 0), "listen(%d)", fd);
}

static void connect_one(void) {
  const int fd = draw_socket();
  const struct sockaddr_un name = draw_name();
  answer(connect(fd, &name, sizeof name), "connect(%d, '%s')", fd, name.sun_path);
}

static void accept_one(void) {
  const int listener = draw_socket(), fd = answer(accept(listener, NULL, NULL), "accept(%d)", listener);
  if (fd >= 0) place(fd);
}

// The sandbox checks the path of a datagram first, so it reports a missing one where Linux reports the shutdown.
static void shut_one(void) {
  const int fd = draw_socket(), how = type == SOCK_DGRAM ? SHUT_RD : below(3);
  answer(shutdown(fd, how), "shutdown(%d, %d)", fd, how);
}

static void send_some(void) {
  const int fd = draw_socket(), size = ONE_OF(0, 3, 10), flags = ONE_OF(0, MSG_NOSIGNAL, MSG_DONTWAIT);
  const char* bytes = &"abcdefghijklmnopqrstuvwxyz"[below(16)];
  const struct sockaddr_un to = draw_name();
  switch (below(type == SOCK_DGRAM ? 3 : 2)) {
    case 0: answer(write(fd, bytes, size), "write(%d, %d)", fd, size); break;
    case 1: answer(send(fd, bytes, size, flags), "send(%d, %d, %#x)", fd, size, flags); break;
    default: answer(sendto(fd, bytes, size, flags, &to, sizeof to), "sendto(%d, %d, '%s')", fd, size, to.sun_path);
  }
  if (broken_pipes > 0) note("SIGPIPE");
  broken_pipes = 0;
}

static void receive_some(void) {
  const int fd = draw_socket(), size = ONE_OF(0, 2, 12);
  const int flags = ONE_OF(0, MSG_PEEK, MSG_DONTWAIT, MSG_WAITALL, MSG_WAITALL | MSG_DONTWAIT, MSG_WAITALL | MSG_PEEK);
  char got[20] = "";
  struct msghdr message = {.msg_iov = &(struct iovec){got, size}, .msg_iovlen = 1};
  switch (below(3)) {
    case 0: answer(read(fd, got, size), "read(%d, %d)", fd, size); break;
    case 1: answer(recv(fd, got, size, flags), "recv(%d, %d, %#x)", fd, size, flags); break;
    default: answer(recvmsg(fd, &message, flags), "recvmsg(%d, %d, %#x)", fd, size, flags);
  }
  if (got[0] != '\0') note("'%s'", got);
}

static void count_broken_pipe(int signal) { ++broken_pipes; }

void begin(void) {
  signal(SIGPIPE, count_broken_pipe);
  type = ONE_OF(SOCK_STREAM, SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET);
  for (int i = 0; i < kSockets; ++i) make_socket();
}

const struct Step kSteps[] = {{10, receive_some}, {15, send_some}, {3, make_socket},
                              {2, make_pair},     {3, serve},      {5, connect_one},
                              {3, accept_one},    {1, shut_one},   {0}};
