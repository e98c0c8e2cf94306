// Runs the sequences of one family (sequence.h).
//
// usage: FAMILY native|guest FIRST_SEED LAST_SEED STEPS SETTLE_MICROSECONDS
#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/ipv6.h>
#include <net/if.h>
#include <sched.h>
#include <stdarg.h>
#include <stdint.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "tests/guest/sequences/sequence.h"

enum { kLineBytes = 1000, kMostKinds = 100 };

int seed;
static unsigned short random_state[3];
static int settle_microseconds;

int below(int limit) { return (int)(erand48(random_state) * limit); }

long print_answer(long result, const char* call, ...) {
  const int error = errno;
  char text[kLineBytes];
  va_list arguments;
  va_start(arguments, call);
  vsnprintf(text, sizeof text, call, arguments);
  va_end(arguments);
  if (result == -1)
    note("%s = %s", text, strerrorname_np(error));
  else
    note("%s = %ld", text, result);
  errno = error;
  return result;
}

void note(const char* format, ...) {
  char text[kLineBytes];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text - 1, format, arguments);
  va_end(arguments);
  strcat(text, "\n");
  if (write(STDOUT_FILENO, text, strlen(text)) < 0) _exit(1);
}

void settle(void) {
  if (settle_microseconds > 0) usleep(settle_microseconds);
}

static void require(bool done, const char* what) {
  if (done) return;
  perror(what);
  exit(1);
}

static void write_file(const char* path, const char* format, unsigned number) {
  const int fd = open(path, O_WRONLY);
  require(dprintf(fd, format, number) > 0, path);
  close(fd);
}

static void add_addresses(void) {
  const int v4 = socket(AF_INET, SOCK_DGRAM, 0), v6 = socket(AF_INET6, SOCK_DGRAM, 0);
  require(ioctl(v4, SIOCSIFFLAGS, &(struct ifreq){.ifr_name = "lo", .ifr_flags = IFF_UP}) == 0, "starting lo");
  struct ifreq alias = {.ifr_name = "lo:1"};
  struct sockaddr_in* address = (struct sockaddr_in*)&alias.ifr_addr;
  *address = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {inet_addr("10.0.0.1")}};
  require(ioctl(v4, SIOCSIFADDR, &alias) == 0, "adding 10.0.0.1");
  address->sin_addr.s_addr = INADDR_BROADCAST;
  require(ioctl(v4, SIOCSIFNETMASK, &alias) == 0, "setting the netmask");
  struct sockaddr_in6 own = {.sin6_family = AF_INET6};
  inet_pton(AF_INET6, "fd00::1", &own.sin6_addr);
  require(ioctl(v6, SIOCSIFADDR, &(struct in6_ifreq){own.sin6_addr, 128, 1}) == 0, "adding fd00::1");
  while (bind(v6, &own, sizeof own) != 0) usleep(1000);  // a new address is tentative for a moment
  close(v4);
  close(v6);
}

// Gives a native run the user of a guest, and a network of its own.
static void isolate(void) {
  const unsigned user = geteuid(), group = getegid();
  require(unshare(CLONE_NEWUSER | CLONE_NEWNET) == 0, "making namespaces");
  write_file("/proc/self/setgroups", "deny", 0);
  write_file("/proc/self/uid_map", "1000 %u 1", user);
  write_file("/proc/self/gid_map", "1000 %u 1", group);
  add_addresses();
  struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
  struct __user_cap_data_struct none[2] = {0};
  require(syscall(SYS_capset, &header, none) == 0, "dropping capabilities");
  umask(022);
}

static void run_sequence(int steps) {
  char folder[20];
  snprintf(folder, sizeof folder, "%d", seed);
  require(mkdir(folder, 0755) == 0 && chdir(folder) == 0, folder);
  const uint64_t spread = seed * UINT64_C(0x9e3779b97f4a7c15) >> 16;
  memcpy(random_state, &spread, sizeof random_state);
  int weights[kMostKinds], total = 0;
  for (int kind = 0; kind < kMostKinds && kSteps[kind].weight > 0; ++kind) {
    weights[kind] = kind > 0 && below(5) == 0 ? 0 : kSteps[kind].weight;
    total += weights[kind];
  }
  begin();
  while (steps-- > 0) {
    int kind = 0;
    for (int drawn = below(total); drawn >= weights[kind]; ++kind) drawn -= weights[kind];
    kSteps[kind].take();
  }
}

static int number_of(const char* digits) { return (int)strtol(digits, NULL, 10); }

int main(int count, char** arguments) {
  if (count != 6) return 2;
  if (strcmp(arguments[1], "native") == 0) isolate();
  settle_microseconds = number_of(arguments[5]);
  for (seed = number_of(arguments[2]); seed <= number_of(arguments[3]); ++seed) {
    note("sequence %d", seed);
    const pid_t child = fork();
    if (child == 0) {
      run_sequence(number_of(arguments[4]));
      _exit(0);
    }
    int status = 0;
    require(waitpid(child, &status, 0) == child, "waiting for a sequence");
    note("status %d", status);
  }
}
