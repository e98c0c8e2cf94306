#include "cmd/store/observe/process_usage.h"

#include <sys/resource.h>
#include <unistd.h>

#include <fstream>

namespace mneme::cmd {

namespace {

node::ProcessUsage::Cpu cpu_used_by(int who) {
  rusage usage{};
  ::getrusage(who, &usage);
  const auto duration = [](timeval time) { return time.tv_sec * 1s + time.tv_usec * 1us; };
  return {.user = duration(usage.ru_utime), .system = duration(usage.ru_stime)};
}

}  // namespace

node::ProcessUsage process_usage() {
  // The kernel takes longer to write the status than INFO takes for all the rest, and one INFO asks three times.
  constexpr auto kFreshFor = std::chrono::milliseconds(1);
  thread_local node::ProcessUsage usage;
  thread_local std::chrono::steady_clock::time_point read_at;
  const auto now = std::chrono::steady_clock::now();
  if (now - read_at < kFreshFor) return usage;
  read_at = now;
  usage = {.id = ::getpid(), .cpu = cpu_used_by(RUSAGE_SELF), .reactor_cpu = cpu_used_by(RUSAGE_THREAD)};
  // The peak of getrusage() may be that of the program which has started this one.
  std::ifstream status("/proc/self/status");
  size_t kib = 0;
  for (std::string word; usage.resident_bytes == 0 && status >> word;) {
    if (word == "VmHWM:" && status >> kib) usage.peak_resident_bytes = kib * limits::kKiB;
    if (word == "VmRSS:" && status >> kib) usage.resident_bytes = kib * limits::kKiB;
  }
  return usage;
}

}  // namespace mneme::cmd
