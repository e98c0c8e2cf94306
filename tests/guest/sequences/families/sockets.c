// TCP and UDP over IPv4 and IPv6: a few sockets that compete for two ports, and every call on them in every state.
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/uio.h>

#include "tests/guest/sequences/sequence.h"

enum { kSlots = 6, kFirstEphemeralPort = 32768, kBacklog = 100 };

static struct Slot {
  int fd;  // -1: closed
  int family;
  int type;
  int port;           // given to bind()
  bool has_listened;  // kernels differ on whether one socket may do both
  bool has_connected;
} slots[kSlots];

struct Address {
  union {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
  };
  socklen_t size;
};

static int udp_share, v6_share;  // of new sockets, in quarters
static char bytes[70000];
static volatile sig_atomic_t broken_pipes;

// --- Addresses

// Each sequence has its own ports, because TIME-WAIT outlasts it.
static int port_number(int nth) { return 2000 + seed % 10000 * 3 + nth; }

static struct Address address_of(const char* host, int port) {
  struct Address address = {.v6 = {.sin6_port = htons(port)}};
  const bool is_v4 = inet_pton(AF_INET, host, &address.v4.sin_addr) == 1;
  if (!is_v4) inet_pton(AF_INET6, host, &address.v6.sin6_addr);
  address.any.sa_family = is_v4 ? AF_INET : AF_INET6;
  address.size = is_v4 ? sizeof address.v4 : sizeof address.v6;
  return address;
}

static const char* text_of(const struct Address* address) {
  static char text[100];
  char host[INET6_ADDRSTRLEN] = "";
  const int family = address->any.sa_family, port = ntohs(address->v4.sin_port);
  inet_ntop(family, family == AF_INET ? (const void*)&address->v4.sin_addr : &address->v6.sin6_addr, host, sizeof host);
  snprintf(text, sizeof text, "[%s]:%d of %d bytes", host, port < kFirstEphemeralPort ? port : -1, address->size);
  return text;
}

static struct Address own_address(const struct Slot* slot) {
  struct Address address = {.size = sizeof address.v6};
  getsockname(slot->fd, &address.any, &address.size);
  return address;
}

static struct Address draw_address(const struct Slot* slot) {
  static const char* const kV4[] = {"0.0.0.0", "127.0.0.1", "127.0.0.1", "127.0.0.2", "10.0.0.1"};
  static const char* const kV6[] = {"::", "::1", "fd00::1", "::ffff:127.0.0.1", "::ffff:10.0.0.1"};
  const bool is_v4 = (slot->family == AF_INET) == (below(30) > 0);
  const char* host = is_v4 ? kV4[below(COUNT(kV4))] : kV6[below(COUNT(kV6))];
  struct Address address = address_of(host, port_number(below(2)));
  if (below(40) == 0) address.size = 8;
  return address;
}

// False: the socket has an IPv4 address in the form of IPv6, and the destination has none. Linux then sends packets of
// IPv6 from that address.
static bool draw_destination(const struct Slot* slot, struct Address* to) {
  const struct Address own = own_address(slot);
  *to = draw_address(slot);
  return slot->family == AF_INET || !IN6_IS_ADDR_V4MAPPED(&own.v6.sin6_addr) || IN6_IS_ADDR_V4MAPPED(&to->v6.sin6_addr);
}

// --- Making and closing sockets

static void set_number(int fd, int level, int name, int value) {
  answer(setsockopt(fd, level, name, &value, sizeof value), "setsockopt(%d, %d, %d, %d)", fd, level, name, value);
}

static void close_slot(struct Slot* slot) {
  if (slot->fd >= 0) answer(close(slot->fd), "close(%d)", slot->fd);
  slot->fd = -1;
  settle();
}

// Linux caches whether the sockets of a port allow reuse, so these options are only set before bind().
static void open_slot(struct Slot* slot) {
  close_slot(slot);
  *slot = (struct Slot){.family = below(4) < v6_share ? AF_INET6 : AF_INET};
  slot->type = below(4) < udp_share ? SOCK_DGRAM : SOCK_STREAM;
  slot->fd = answer(socket(slot->family, slot->type | SOCK_NONBLOCK, 0), "socket(%s, %s)",
                    slot->family == AF_INET ? "IPv4" : "IPv6", slot->type == SOCK_DGRAM ? "UDP" : "TCP");
  if (slot->type == SOCK_STREAM) setsockopt(slot->fd, SOL_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (below(2)) set_number(slot->fd, SOL_SOCKET, SO_REUSEADDR, 1);
  if (slot->family == AF_INET6 && below(4) == 0) set_number(slot->fd, SOL_IPV6, IPV6_V6ONLY, 1);
}

static struct Slot* draw_slot(void) {
  struct Slot* slot = &slots[below(kSlots)];
  if (slot->fd < 0) open_slot(slot);
  return slot;
}

static void close_one(void) { close_slot(draw_slot()); }

static void make_odd_socket(void) {
  const int family = ONE_OF(AF_INET, AF_INET6, 99), type = ONE_OF(SOCK_STREAM, SOCK_DGRAM, SOCK_RAW, SOCK_RDM);
  const int protocol = ONE_OF(0, IPPROTO_TCP, IPPROTO_UDP);
  close(answer(socket(family, type, protocol), "socket(%d, %d, %d)", family, type, protocol));
}

static void move_descriptor(void) {
  struct Slot* slot = draw_slot();
  const int copy = answer(dup(slot->fd), "dup(%d)", slot->fd);
  close_slot(slot);
  slot->fd = copy;
}

// --- Connecting

static void bind_slot(struct Slot* slot, struct Address address) {
  if (answer(bind(slot->fd, &address.any, address.size), "bind(%d, %s)", slot->fd, text_of(&address)) == 0)
    slot->port = ntohs(address.v4.sin_port);
}

static void bind_one(void) {
  struct Slot* slot = draw_slot();
  struct Address address = draw_address(slot);
  if (below(8) == 0) address.v4.sin_port = 0;
  if (below(20) == 0) address = address_of(slot->family == AF_INET ? "10.0.0.99" : "fd00::99", 0);
  bind_slot(slot, address);
}

static void listen_on(struct Slot* slot) {
  if (slot->has_connected) return;
  slot->has_listened = slot->type == SOCK_STREAM;
  answer(listen(slot->fd, kBacklog), "listen(%d)", slot->fd);
}

// Linux chooses at random among the sockets of a port, so these have a port to which nothing is sent.
static void share_port(void) {
  struct Slot rivals[3] = {{-1}, {-1}, {-1}};
  for (struct Slot* rival = rivals; rival < rivals + COUNT(rivals); ++rival) {
    open_slot(rival);
    set_number(rival->fd, SOL_SOCKET, SO_REUSEADDR, 0);
    set_number(rival->fd, SOL_SOCKET, SO_REUSEPORT, below(4) > 0);
    struct Address address = draw_address(rival);
    address.v4.sin_port = htons(port_number(2));
    bind_slot(rival, address);
    if (below(2)) listen_on(rival);
  }
  for (int i = 0; i < COUNT(rivals); ++i) close_slot(&rivals[i]);
}

static void listen_on_one(void) { listen_on(draw_slot()); }

static void connect_slot(struct Slot* slot, struct Address to) {
  if (slot->has_listened) return;
  slot->has_connected = true;
  const bool blocks = below(2);
  if (blocks) fcntl(slot->fd, F_SETFL, 0);
  answer(connect(slot->fd, &to.any, to.size), "connect(%d, %s)%s", slot->fd, text_of(&to), blocks ? ", blocking" : "");
  fcntl(slot->fd, F_SETFL, O_NONBLOCK);
  settle();
}

// A TCP socket with a port of its choice could connect to itself, or meet its last connection in TIME-WAIT.
static void connect_one(void) {
  static bool has_used_chosen_port;
  struct Slot* slot = draw_slot();
  struct Address to;
  if (!draw_destination(slot, &to)) return;
  if (slot->type == SOCK_STREAM && slot->port != 0) {
    if (slot->port == ntohs(to.v4.sin_port) || has_used_chosen_port) return;
    has_used_chosen_port = true;
  }
  connect_slot(slot, to);
}

// A UDP socket of IPv6 would go on refusing datagrams from other hosts than its last peer.
static void disconnect_one(void) {
  struct Slot* slot = draw_slot();
  if (slot->type == SOCK_STREAM || slot->family == AF_INET)
    connect_slot(slot, (struct Address){.size = sizeof(struct sockaddr)});
}

static void accept_into(const struct Slot* listener, struct Slot* slot) {
  struct Address peer = {.size = ONE_OF(sizeof peer.v6, sizeof peer.v6, 4)};
  const int fd = answer(accept4(listener->fd, &peer.any, &peer.size, SOCK_NONBLOCK), "accept(%d)", listener->fd);
  if (fd < 0) return;
  note("from %s", text_of(&peer));
  close_slot(slot);
  *slot = (struct Slot){fd, listener->family, SOCK_STREAM, .has_connected = true};
}

static void accept_one(void) {
  const struct Slot* listener = below(2) ? &slots[0] : draw_slot();
  accept_into(listener, &slots[1 + below(kSlots - 1)]);
}

// Single steps seldom lead to a connection.
static void make_pair(void) {
  struct Slot *server = &slots[0], *client = &slots[1 + below(kSlots - 1)];
  if (server->fd < 0) open_slot(server);
  if (server->port == 0) bind_slot(server, draw_address(server));
  listen_on(server);
  if (server->port == 0) return;
  open_slot(client);
  connect_slot(client, client->family == server->family ? own_address(server) : draw_address(client));
  accept_into(server, &slots[1 + below(kSlots - 1)]);
}

static void shut_one(void) {
  const int fd = draw_slot()->fd, how = ONE_OF(SHUT_RD, SHUT_WR, SHUT_WR, SHUT_RDWR, 3);
  answer(shutdown(fd, how), "shutdown(%d, %d)", fd, how);
  settle();
}

// --- Sending and receiving

static void send_some(void) {
  const struct Slot* slot = draw_slot();
  const int fd = slot->fd, flags = ONE_OF(0, MSG_NOSIGNAL);
  const int size = slot->type == SOCK_DGRAM && below(20) == 0 ? 65530 : ONE_OF(0, 1, 3, 20, 500);
  for (int i = 0; i < size && i < 20; ++i) bytes[i] = (char)('a' + below(26));
  struct iovec parts[] = {{bytes, size / 2}, {bytes + size / 2, size - size / 2}};
  struct Address to;
  const bool has_destination = draw_destination(slot, &to);
  struct mmsghdr twice[2] = {{{&to, to.size, parts, 2}}, {{&to, to.size, parts, 1}}};
  const int count = slot->type == SOCK_DGRAM ? 2 : 1;  // a second write to a stream would race with a reset
  switch (below(has_destination ? 6 : 3)) {
    case 0: answer(write(fd, bytes, size), "write(%d, %d)", fd, size); break;
    case 1: answer(writev(fd, parts, 2), "writev(%d, %d)", fd, size); break;
    case 2: answer(send(fd, bytes, size, flags), "send(%d, %d, %#x)", fd, size, flags); break;
    case 3: answer(sendto(fd, bytes, size, 0, &to.any, to.size), "sendto(%d, %d, %s)", fd, size, text_of(&to)); break;
    case 4: answer(sendmsg(fd, &twice->msg_hdr, 0), "sendmsg(%d, %d, %s)", fd, size, text_of(&to)); break;
    default: answer(sendmmsg(fd, twice, count, 0), "sendmmsg(%d, %d, %s)", fd, size, text_of(&to));
  }
  if (broken_pipes > 0) note("SIGPIPE");
  broken_pipes = 0;
  settle();
}

static void receive_some(void) {
  const int fd = draw_slot()->fd, size = ONE_OF(0, 2, 10, 1000, 1000);
  const int flags = ONE_OF(0, 0, MSG_PEEK, MSG_WAITALL, MSG_TRUNC, MSG_PEEK | MSG_WAITALL, MSG_DONTWAIT);
  char got[1000] = "";
  struct iovec parts[] = {{got, size / 2}, {got + size / 2, size - size / 2}};
  struct Address from = {.size = sizeof from.v6};
  struct mmsghdr message = {{&from, from.size, parts, 2}};
  const bool blocks = below(20) == 0;
  if (blocks) {
    answer(fcntl(fd, F_SETFL, 0), "blocking for 1 ms");
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 1000}, sizeof(struct timeval));
  }
  switch (below(5)) {
    case 0: answer(read(fd, got, size), "read(%d, %d)", fd, size); break;
    case 1: answer(readv(fd, parts, 2), "readv(%d, %d)", fd, size); break;
    case 2:
      answer(recvfrom(fd, got, size, flags, &from.any, &from.size), "recvfrom(%d, %d, %#x)", fd, size, flags);
      break;
    case 3: answer(recvmsg(fd, &message.msg_hdr, flags), "recvmsg(%d, %d, %#x)", fd, size, flags); break;
    default: answer(recvmmsg(fd, &message, 1, flags, NULL), "recvmmsg(%d, %d, %#x)", fd, size, flags);
  }
  if (got[0] != '\0' || from.any.sa_family != 0)
    note("'%.20s' from %s (%d), flags %#x, length %d", got, text_of(&from), message.msg_hdr.msg_namelen,
         message.msg_hdr.msg_flags, message.msg_len);
  if (blocks) fcntl(fd, F_SETFL, O_NONBLOCK);
}

// --- Looking at sockets

static void inspect_one(void) {
  const struct Slot* slot = draw_slot();
  const struct Address own = own_address(slot);
  struct Address peer = {.size = sizeof peer.v6};
  struct pollfd polled = {slot->fd, POLLIN | POLLOUT | POLLPRI | POLLRDHUP | POLLRDNORM | POLLWRNORM | POLLWRBAND};
  int unread = -1;
  poll(&polled, 1, 0);
  ioctl(slot->fd, FIONREAD, &unread);
  note("%d is %s, with events %#x and %d unread", slot->fd, text_of(&own), polled.revents, unread);
  if (getpeername(slot->fd, &peer.any, &peer.size) == 0) note("its peer is %s", text_of(&peer));
}

static void get_number(int fd, int level, int name) {
  int value = -1;
  socklen_t size = sizeof value;
  if (answer(getsockopt(fd, level, name, &value, &size), "getsockopt(%d, %d, %d)", fd, level, name) == 0)
    note("%d, of %d bytes", value, size);
}

static void take_error(void) { get_number(draw_slot()->fd, SOL_SOCKET, SO_ERROR); }

static void use_option(void) {
  static const int kOptions[][2] = {{SOL_SOCKET, SO_KEEPALIVE},
                                    {SOL_SOCKET, SO_BROADCAST},
                                    {SOL_SOCKET, SO_TYPE},
                                    {SOL_SOCKET, SO_DOMAIN},
                                    {SOL_SOCKET, SO_PROTOCOL},
                                    {SOL_SOCKET, SO_ACCEPTCONN},
                                    {SOL_SOCKET, SO_RCVLOWAT},
                                    {SOL_SOCKET, SO_SNDLOWAT},
                                    {SOL_SOCKET, 999},
                                    {SOL_TCP, TCP_KEEPIDLE},
                                    {SOL_TCP, TCP_KEEPINTVL},
                                    {SOL_TCP, TCP_KEEPCNT},
                                    {SOL_TCP, 999},
                                    {SOL_IP, IP_TTL},
                                    {SOL_IPV6, IPV6_UNICAST_HOPS},
                                    {999, 1}};
  const int fd = draw_slot()->fd, *option = kOptions[below(COUNT(kOptions))];
  const bool is_low_water = option[0] == SOL_SOCKET && option[1] == SO_RCVLOWAT;
  if (below(3) > 0) set_number(fd, option[0], option[1], is_low_water ? below(6) : ONE_OF(0, 100, 200, 40000, -1));
  get_number(fd, option[0], option[1]);
}

static void linger_not(void) {
  const int fd = draw_slot()->fd;
  answer(setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger)), "SO_LINGER 0 on %d", fd);
}

static void count_broken_pipe(int signal) { ++broken_pipes; }

void begin(void) {
  signal(SIGPIPE, count_broken_pipe);
  udp_share = ONE_OF(0, 0, 1, 4);
  v6_share = ONE_OF(0, 2, 4);
  for (int i = 0; i < kSlots; ++i) slots[i].fd = -1;
}

const struct Step kSteps[] = {{16, inspect_one},  {10, make_pair},      {20, send_some},
                              {20, receive_some}, {6, bind_one},        {3, listen_on_one},
                              {6, connect_one},   {3, accept_one},      {5, shut_one},
                              {5, close_one},     {3, take_error},      {3, use_option},
                              {2, linger_not},    {1, disconnect_one},  {1, move_descriptor},
                              {1, share_port},    {1, make_odd_socket}, {0}};
