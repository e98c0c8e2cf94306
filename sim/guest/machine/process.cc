#include "sim/guest/machine/process.h"

#include <fmt/format.h>
#include <sys/syscall.h>

namespace mneme::sim::guest {

Process::Process(Clocks& clocks, pid_t its_id)
    : id(its_id), id_in_guest(id_in_guest_of(id)), handle(::syscall(SYS_pidfd_open, id, 0)), alarm(clocks) {}

std::string status_of_task(pid_t id) { return read_proc(fmt::format("/proc/{}/status", id)); }

std::string name_of_task(pid_t id) { return field_of_status(status_of_task(id), "Name"); }

pid_t id_in_guest_of(pid_t id) {
  // The id in the innermost namespace comes last.
  const std::string ids = field_of_status(status_of_task(id), "NSpid");
  return static_cast<pid_t>(std::strtol(&ids[ids.rfind('\t') + 1], nullptr, 10));
}

bool runs_shell(pid_t id) {
  const std::string program = read_link(fmt::format("/proc/{}/exe", id));
  return program.ends_with("/sh") || program.ends_with("/dash") || program.ends_with("/bash");
}

std::string field_of_status(const std::string& status, std::string_view name) {
  const size_t line = ("\n" + status).find(fmt::format("\n{}:\t", name));
  if (line == std::string::npos) return "";
  const size_t value = line + name.size() + 2;
  return status.substr(value, status.find('\n', value) - value);
}

}  // namespace mneme::sim::guest
