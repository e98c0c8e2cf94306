#include "cmd/sim/guests/process_choice.h"

#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <cstring>

#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd {

Result<int> parse_signal(std::string_view text) {
  for (int signal = 1; signal <= SIGSYS; ++signal) {
    std::string name = ::sigabbrev_np(signal);
    std::ranges::transform(name, name.begin(), to_lower);
    if (equals_ignoring_case(text, name) || equals_ignoring_case(text, "sig" + name) || text == std::to_string(signal))
      return signal;
  }
  return fail(ErrorCode::kInvalid, fmt::format("'{}' is no signal; write one such as QUIT or USR1", printable(text)));
}

bool fits_name(const sim::GuestProcess& process, std::string_view name) {
  constexpr size_t kKeptByLinux = 15;  // bytes of a program's name
  if (name.empty() || name == process.machine_name) return true;
  if (name.starts_with(process.machine_name + ":")) name.remove_prefix(process.machine_name.size() + 1);
  return name.substr(0, kKeptByLinux) == process.program || name == std::to_string(process.id);
}

std::string describe_process(const sim::GuestProcess& process) {
  return fmt::format("process {} on {} ({})", process.id, printable(process.machine_name), process.command_line);
}

std::string list_processes(std::span<const sim::GuestProcess> all,
                           const std::function<bool(const sim::GuestProcess&)>& is_wanted) {
  constexpr size_t kMaxListed = 8;
  std::vector<const sim::GuestProcess*> listed;
  for (const sim::GuestProcess& one : all)
    if (!one.program.empty() && is_wanted(one)) listed.push_back(&one);
  const size_t count = listed.size();
  std::ranges::stable_sort(listed, std::greater(),
                           [](const auto* one) { return std::pair(one->has_crashed, one->time_slices); });
  listed.resize(std::min(count, kMaxListed));
  std::ranges::sort(listed, {}, &sim::GuestProcess::number);
  std::string lines;
  for (const sim::GuestProcess* one : listed)
    lines += fmt::format("  {:<12} {}{}\n", printable(fmt::format("{}:{}", one->machine_name, one->id)),
                         one->command_line, one->failure.empty() ? "" : ", ends with " + one->failure);
  return count > kMaxListed ? lines + fmt::format("  and {} more\n", count - kMaxListed) : lines;
}

}  // namespace mneme::cmd
