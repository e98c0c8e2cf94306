#include "cmd/common/process.h"

#include <fcntl.h>
#include <malloc.h>
#include <poll.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <limits>
#include <string>
#include <vector>

namespace mneme::cmd {

namespace {

// The directories of the control groups that limit this process: its own groups and their ancestors. `controller`:
// "memory" or "cpu".
std::vector<std::string> control_groups(const std::string& controller) {
  std::vector<std::string> directories;
  // The lines are "0::/path" for version 2 and "7:memory:/path" for version 1 (cgroups(7)).
  std::ifstream groups("/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const size_t first = line.find(':');
    const size_t second = line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = line.substr(first + 1, second - first - 1);
    std::string mount = "/sys/fs/cgroup";
    if (!controllers.empty()) {
      if (("," + controllers + ",").find("," + controller + ",") == std::string::npos) continue;
      mount += "/" + controller;
    }
    std::string path = line.substr(second + 1);
    if (path == "/") path.clear();
    directories.push_back(mount + path);
    while (!path.empty()) {
      path.resize(path.find_last_of('/') == std::string::npos ? 0 : path.find_last_of('/'));
      directories.push_back(mount + path);
    }
  }
  return directories;
}

}  // namespace

void open_standard_descriptors() {
  for (int descriptor = 0; descriptor <= 2; ++descriptor)
    if (::fcntl(descriptor, F_GETFD) < 0) (void)::open("/dev/null", O_RDWR);  // open() returns the lowest free one
}

void make_robust() {
  open_standard_descriptors();
  for (int descriptor : {STDOUT_FILENO, STDERR_FILENO}) {
    struct stat status {};
    if (::fstat(descriptor, &status) != 0 || (!S_ISFIFO(status.st_mode) && !S_ISCHR(status.st_mode))) continue;
    // Open the file again, because O_NONBLOCK on the inherited description would affect all processes that share it.
    const std::string name = "/proc/self/fd/" + std::to_string(descriptor);
    const int own = ::open(name.c_str(), O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (own < 0) continue;  // no permission, for example; net::LineOutput also polls before it writes
    ::dup2(own, descriptor);
    ::close(own);
  }
  for (int signal : {SIGHUP, SIGUSR1, SIGUSR2, SIGPIPE, SIGALRM, SIGXFSZ}) std::signal(signal, SIG_IGN);
}

void restart_with_allocator_settings(const char* tunables, char** argv) {
  std::error_code error;
  const std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe", error);
  if (error || std::getenv("GLIBC_TUNABLES")) return;
  ::setenv("GLIBC_TUNABLES", tunables, 1);
  ::execv(self.c_str(), argv);
}

size_t raise_descriptor_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return 0;
  if (limit.rlim_cur < limit.rlim_max) {
    rlimit raised{limit.rlim_max, limit.rlim_max};
    if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  }
  return limit.rlim_cur;
}

size_t memory_of_machine() {
  const auto physical = static_cast<size_t>(std::max(0L, ::sysconf(_SC_PHYS_PAGES))) *
                        static_cast<size_t>(std::max(0L, ::sysconf(_SC_PAGESIZE)));
  size_t least = physical == 0 ? std::numeric_limits<size_t>::max() : physical;
  for (const std::string& group : control_groups("memory"))
    for (const char* limit : {"/memory.max", "/memory.high", "/memory.limit_in_bytes"}) {  // the last of version 1
      size_t bytes = 0;
      // The file may contain "max" instead of a number, which means that there is no limit.
      if (std::ifstream file(group + limit); file >> bytes) least = std::min(least, bytes);
    }
  for (const auto resource : {RLIMIT_DATA, RLIMIT_AS})
    if (rlimit limit{}; ::getrlimit(resource, &limit) == 0) least = std::min<size_t>(least, limit.rlim_cur);
  return least == std::numeric_limits<size_t>::max() ? 0 : least;
}

unsigned usable_cores() {
  cpu_set_t allowed;
  // The call fails on machines with more cores than the set can hold.
  long cores =
      ::sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : ::sysconf(_SC_NPROCESSORS_ONLN);
  for (const std::string& group : control_groups("cpu")) {
    // Microseconds of CPU time per period. Without a quota, version 2 has "max" and version 1 has -1.
    long quota = 0;
    long period = 0;
    std::ifstream both(group + "/cpu.max");
    if (!(both >> quota >> period)) {
      std::ifstream(group + "/cpu.cfs_quota_us") >> quota;
      std::ifstream(group + "/cpu.cfs_period_us") >> period;
    }
    if (quota > 0 && period > 0) cores = std::min(cores, (quota + period - 1) / period);
  }
  return static_cast<unsigned>(std::max(1L, cores));
}

void avoid_allocator_pauses() {
  // glibc merges all chunks of its "fast bins" in one step, which takes 30 ms after 400,000 keys have expired.
  ::mallopt(M_MXFAST, 0);
}

size_t process_memory(size_t bound) {
  // The file stays open, because later there may be no free descriptor.
  static const int file = ::open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  static const auto page = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  auto resident = [] {
    char text[128];
    const ssize_t got = ::pread(file, text, sizeof text - 1, 0);
    if (got <= 0) return size_t{0};
    text[got] = 0;
    size_t size = 0, all = 0, shared = 0;  // pages (proc(5))
    if (std::sscanf(text, "%zu %zu %zu", &size, &all, &shared) != 3) return size_t{0};
    return (all - std::min(all, shared)) * page;
  };
  const size_t used = resident();
  if (bound == 0 || used < bound - bound / 16) return used;
  // The allocator keeps freed memory. malloc_trim() returns it to the system, but takes longer the larger the heap is,
  // so it may use at most 2 % of the time, and 10 % above the bound: a busy node touches 25 MiB anew in half a second.
  using Clock = std::chrono::steady_clock;
  static Clock::time_point ended;
  static Clock::duration pause;
  const auto begun = Clock::now();
  if (begun < ended + (used > bound ? pause / 5 : pause)) return used;
  ::malloc_trim(0);
  ended = Clock::now();
  pause = std::max<Clock::duration>(std::chrono::milliseconds(500), (ended - begun) * 50);
  return resident();
}

bool output_is_lost() {
  if (std::fflush(stdout) == 0 && !std::ferror(stdout)) return false;
  pollfd output{.fd = STDOUT_FILENO, .events = POLLOUT, .revents = 0};
  return ::poll(&output, 1, 0) != 1 || (output.revents & POLLERR) == 0;  // POLLERR: the pipe has no reader
}

}  // namespace mneme::cmd
