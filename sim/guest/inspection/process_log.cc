#include "sim/guest/inspection/process_log.h"

#include <fmt/format.h>
#include <sys/wait.h>

#include <algorithm>

#include "sim/guest/inspection/threads.h"

namespace mneme::sim::guest {

namespace {

constexpr int kCodeOfSignals = 128;

int shell_code_of(int status) { return WIFSIGNALED(status) ? kCodeOfSignals + WTERMSIG(status) : WEXITSTATUS(status); }

bool was_told_to_end(int code) {
  return std::ranges::count(std::array{SIGHUP, SIGINT, SIGKILL, SIGPIPE, SIGTERM}, code - kCodeOfSignals) > 0;
}

bool is_runner(const Process& process) {
  constexpr std::string_view kRunners[] = {"sh",   "ash",   "zsh", "make", "gmake", "ninja",   "ctest",  "meson",
                                           "go",   "cargo", "npm", "time", "xargs", "timeout", "setsid", "flock",
                                           "tini", "cat",   "tee", "grep", "sed",   "head",    "tail",   "sleep"};
  return runs_shell(process.id) || std::ranges::count(kRunners, process.program) > 0;
}

}  // namespace

const GuestProcess& ProcessLog::note_time_slice(Kernel& kernel, const Thread& thread) {
  const Process& process = *thread.process;
  world_ = &kernel.machine.world();
  Living& living = living_[process.id];
  if (living.number == 0) {
    living.number = static_cast<uint32_t>(all_.size() + 1);
    const std::shared_ptr<Process> parent = process.parent.lock();
    const bool has_parent = parent && living_.contains(parent->id);
    all_.push_back({.number = living.number,
                    .parent = has_parent ? living_.at(parent->id).number : 0,
                    .is_command = !std::exchange(machines_[kernel.machine.actor()].has_command, true),
                    .machine = kernel.machine.actor(),
                    .machine_name = kernel.machine.name(),
                    .id = process.id_in_guest,
                    .began = now()});
  }
  GuestProcess& noted = all_[living.number - 1];
  // A process without a program is still a copy of the simulator.
  if (living.has_new_program && !process.program.empty()) {
    noted.program = process.program;
    noted.command_line = command_line_of(process);
    noted.is_runner = is_runner(process);
  }
  living.has_new_program = false;
  noted.time_slices = process.time_slices;
  return noted;
}

void ProcessLog::note_exec(const Thread& thread) {
  Living& living = living_.at(thread.process->id);
  living.has_new_program = true;
  living.failed.clear();
  ++all_[living.number - 1].programs;
}

uint32_t ProcessLog::cause_of(const Living& living, int code) const {
  constexpr uint64_t kSoon = 200;  // time slices
  const GuestProcess& parent = all_[living.number - 1];
  if (living.failed.empty()) return parent.number;
  if (parent.is_runner) {
    const auto rank = [&](const FailedChild& one) { return std::pair(one.code == code, !was_told_to_end(one.code)); };
    const FailedChild* best = &living.failed.front();
    for (const FailedChild& one : living.failed)
      if (rank(one) >= rank(*best)) best = &one;
    return all_[best->number - 1].cause;
  }
  const FailedChild& last = living.failed.back();
  const GuestProcess& child = all_[last.number - 1];
  if (parent.has_crashed || !last.is_last || was_told_to_end(last.code)) return parent.number;
  const bool is_other = all_[child.cause - 1].program != parent.program,
             is_soon = parent.time_slices - last.time_slices <= kSoon;
  const bool passes_on =
      (is_other && all_[child.cause - 1].has_crashed) || (is_soon && (is_other || last.code == code));
  return passes_on ? child.cause : parent.number;
}

const GuestProcess* ProcessLog::note_failure(const Process& process, int status) {
  const auto living = living_.find(process.id);
  if (living == living_.end()) return nullptr;
  GuestProcess& noted = all_[living->second.number - 1];
  noted.failure =
      WIFSIGNALED(status) ? name_of_signal(WTERMSIG(status)) : fmt::format("exit code {}", WEXITSTATUS(status));
  noted.has_crashed = WIFSIGNALED(status) && is_crash_signal(WTERMSIG(status));
  noted.cause = cause_of(living->second, shell_code_of(status));
  OfMachine& machine = machines_[noted.machine];
  if (noted.is_command) machine.cause = noted.cause;
  if (noted.has_crashed) machine.crash = noted.number;
  return &noted;
}

void ProcessLog::note_end(const Process& process) {
  constexpr size_t kMaxFailedChildren = 4;
  if (!living_.contains(process.id)) return;
  GuestProcess& noted = all_[living_.at(process.id).number - 1];
  // For example, after SIGKILL.
  if (*process.status != 0 && noted.failure.empty()) note_failure(process, *process.status);
  noted.ended = now();
  living_.erase(process.id);
  const std::shared_ptr<Process> parent = process.parent.lock();
  if (!parent || !living_.contains(parent->id)) return;
  std::deque<FailedChild>& failed = living_.at(parent->id).failed;
  if (!failed.empty()) failed.back().is_last = false;
  if (*process.status != 0) failed.push_back({noted.number, shell_code_of(*process.status), parent->time_slices});
  if (failed.size() > kMaxFailedChildren) failed.pop_front();
}

void ProcessLog::end_guest(Kernel& kernel) {
  machines_[kernel.machine.actor()].has_command = false;
  std::erase_if(living_, [&](const auto& living) {
    GuestProcess& noted = all_[living.second.number - 1];
    if (noted.machine == kernel.machine.actor()) noted.ended = now();
    return noted.machine == kernel.machine.actor();
  });
}

std::set<uint32_t> ProcessLog::last_failures(uint32_t machine) const {
  if (!machines_.contains(machine)) return {};
  std::set<uint32_t> numbers{machines_.at(machine).cause, machines_.at(machine).crash};
  numbers.erase(0);
  return numbers;
}

std::set<uint32_t> ProcessLog::suspects() const {
  std::set<uint32_t> numbers;
  for (const auto& [machine, ignored] : machines_) numbers.merge(last_failures(machine));
  for (const auto& [id, living] : living_) {
    numbers.insert(all_[living.number - 1].cause);  // Set if the process has failed, but not yet ended.
    for (const FailedChild& child : living.failed) numbers.insert(all_[child.number - 1].cause);
  }
  return numbers;
}

}  // namespace mneme::sim::guest
