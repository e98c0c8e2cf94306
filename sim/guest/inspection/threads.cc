#include "sim/guest/inspection/threads.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/base/printable.h"
#include "core/base/text.h"
#include "sim/guest/kernel/call.h"
#include "sim/guest/machine/stacks.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

std::string describe_socket(Kernel& kernel, const Socket& socket) {
  const Bytes peer = socket.peer_name();
  if (socket.kind().family == AF_NETLINK) return "a netlink socket";
  if (peer.empty()) return fmt::format("port {}", ntohs(unpacked<sockaddr_in>(socket.name()).sin_port));
  const auto v4 = unpacked<sockaddr_in>(peer);
  const auto address = ip::Address::unpack(v4.sin_family == AF_INET ? packed(v4.sin_addr)
                                                                    : packed(unpacked<sockaddr_in6>(peer).sin6_addr));
  World& world = kernel.machine.world();
  const uint32_t machine = world.network().layout.machine_at(address);
  return fmt::format("{}:{}",
                     machine != 0 && machine <= world.machine_count() ? world.machine(machine).name() : address.text(),
                     ntohs(v4.sin_port));
}

// Leaves out the numbers of pipes and sockets, which differ between runs.
std::string describe_descriptor(Call& c, int number) {
  const HostFd fd = c.fd(number);
  const struct stat status = fd.status();
  if (const Socket* socket = c.kernel.sockets->find(status)) return describe_socket(c.kernel, *socket);
  if (S_ISSOCK(status.st_mode)) return "a Unix socket";
  const std::string path = read_link(fd.link());
  return path.starts_with("pipe:") ? "a pipe" : path;
}

std::string describe_polled(Call& c) {
  constexpr uint64_t kMaxShown = 4;
  std::vector<std::string> names;
  for (uint64_t at = 0; at < std::min(c[1], kMaxShown); ++at)
    if (const int fd = c.get<pollfd>(c[0] + at * sizeof(pollfd)).fd; fd >= 0)
      names.push_back(describe_descriptor(c, fd));
  return names.empty() ? "sleeps"
                       : fmt::format("waits for {}{}", fmt::join(names, ", "), c[1] > kMaxShown ? " and others" : "");
}

std::string describe_wait(Call& c) {
  const auto is_among = [&](std::initializer_list<long> calls) { return std::ranges::count(calls, c.number) > 0; };
  const auto first = [&] { return describe_descriptor(c, c.as_int(0)); };
  if (is_among({SYS_read, SYS_readv, SYS_pread64, SYS_preadv, SYS_recvfrom, SYS_recvmsg}))
    return "waits to read from " + first();
  if (is_among({SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_sendto, SYS_sendmsg}))
    return "waits to write to " + first();
  if (is_among({SYS_accept, SYS_accept4})) return "waits for a connection to " + first();
  if (is_among({SYS_fsync, SYS_fdatasync})) return "waits for the sync of " + first();
  if (is_among({SYS_flock, SYS_fcntl})) return "waits for a lock of " + first();
  if (is_among({SYS_poll, SYS_ppoll})) return describe_polled(c);
  if (is_among({SYS_epoll_wait, SYS_epoll_pwait, SYS_select, SYS_pselect6})) return "waits for an event";
  if (is_among({SYS_nanosleep, SYS_clock_nanosleep})) return "sleeps";
  if (is_among({SYS_wait4, SYS_waitid})) return "waits for a child process";
  if (is_among({SYS_pause, SYS_rt_sigsuspend, SYS_rt_sigtimedwait})) return "waits for a signal";
  if (c.number == SYS_futex) return fmt::format("waits for the lock or condition at {:#x}", c[0]);
  return c.thread.is_waiting ? "waits" : "runs";
}

}  // namespace

std::string describe_activity(Kernel& kernel, Thread& thread) {
  if (thread.is_stalled) return "is stalled";
  if (!thread.tracee.is_at_call()) return thread.is_waiting ? "spins" : "runs";
  Call call(kernel, thread);
  return printable(
      fmt::format("{}, in {} since {}", describe_wait(call), name_of_call(call.number), format_seconds(thread.ran_at)));
}

std::string command_line_of(const Process& process) {
  constexpr size_t kMaxCommandBytes = 80;
  std::string line = read_proc(fmt::format("/proc/{}/cmdline", process.id)).substr(0, kMaxCommandBytes);
  std::ranges::replace(line, '\0', ' ');
  return printable(line.substr(0, line.find_last_not_of(' ') + 1));
}

std::string describe_threads(Kernel& kernel) {
  std::map<pid_t, std::string> processes;  // Keyed by process id in the guest.
  for (Thread& thread : kernel.threads()) {
    // A process without a program is still a copy of the simulator.
    if (thread.tracee.ended() || thread.process->program.empty()) continue;
    std::string& text = processes[thread.process->id_in_guest];
    if (text.empty())
      // In a test, arguments may be secrets from the environment, and this text goes into reports for CI.
      text =
          fmt::format("process {}: {}\n", thread.process->id_in_guest,
                      kernel.command.workplace ? printable(thread.process->program) : command_line_of(*thread.process));
    text += fmt::format("  thread {} ({}) {}\n", thread.id_in_guest, printable(name_of_task(thread.tracee.id())),
                        describe_activity(kernel, thread));
    if (const std::string place = describe_place(kernel.root(), thread); !place.empty())
      text += fmt::format("    in {}\n", place);
  }
  std::string all;
  for (const auto& [id, text] : processes) all += text;
  return all;
}

}  // namespace mneme::sim::guest
