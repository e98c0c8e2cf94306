#include "sim/guest/inspection/watcher.h"

#include <sys/syscall.h>
#include <sys/wait.h>

#include <fstream>

#include "sim/guest/inspection/threads.h"
#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

void Watcher::watch(GuestWatch watch) {
  watch_ = std::move(watch);
  log_.emplace(*watch_.processes);
}

void Watcher::add_hooks(Machine& machine, Hooks& hooks) {
  if (!log_) return;
  hooks.observer = this;
  hooks.on_output = [this, n = machine.actor(), former = std::move(hooks.on_output)](std::string_view line) {
    if (watch_.on_output) watch_.on_output(n, line);
    if (former) former(line);
  };
}

void Watcher::end_guest(Kernel& kernel) {
  if (!log_) return;
  for (const Thread& thread : kernel.threads()) {
    if (!is_debugged(thread)) continue;
    debugger_->end(SIGKILL, "the process ends with its machine");
    debugger_.reset();
  }
  log_->end_guest(kernel);
}

bool Watcher::before_instruction(Thread& thread) {
  return is_debugged(thread) && debugger_->before_instruction(thread);
}

void Watcher::before_resume(Kernel& kernel, Thread& thread) {
  const GuestProcess& process = log_->note_time_slice(kernel, thread);
  if (session_ && process.number == session_->process && process.programs == session_->programs)
    debugger_.emplace(*std::exchange(session_, std::nullopt), kernel, thread.process);
  if (is_debugged(thread)) debugger_->before_resume(thread);
}

bool Watcher::takes_stop(Kernel& kernel, Thread& thread, Stop stop) {
  if (is_debugged(thread) && debugger_->takes_stop(thread, stop)) return true;
  if (stop == Stop::kSignal)
    if (const siginfo_t signal = thread.tracee.signal(); Signals::is_fatal(*thread.process, signal))
      before_failure(kernel, thread, signal.si_signo);
  if (stop != Stop::kCall || thread.tracee.number() != SYS_exit_group) return false;
  if (const auto code = static_cast<uint8_t>(thread.tracee.arguments()[0]); code != 0)
    before_failure(kernel, thread, W_EXITCODE(code, 0));
  return std::ranges::count(unstopped_calls(kernel.command), SYS_exit_group) > 0;
}

// `status` is the status that waitpid() will report.
void Watcher::before_failure(Kernel& kernel, Thread& thread, int status) {
  if (is_debugged(thread)) debugger_->before_failure(thread, status);
  const GuestProcess* failed = log_->note_failure(*thread.process, status);
  if (!failed || watch_.max_core_bytes == 0 || failed->program.empty()) return;
  const std::set<uint32_t> suspects = log_->suspects();
  std::erase_if(cores_, [&](const auto& kept) { return !suspects.contains(kept.first); });
  if (failed->cause == failed->number || failed->has_crashed)
    cores_.try_emplace(failed->number, kernel, thread, status, watch_.max_core_bytes);
}

void Watcher::before_stall(Thread& thread, Duration time) {
  if (is_debugged(thread)) debugger_->before_stall(thread, time);
}

void Watcher::before_lap(Thread& thread) {
  if (is_debugged(thread)) debugger_->before_lap();
}

void Watcher::after_end(Thread& thread) {
  if (thread.is_main()) log_->note_end(*thread.process);
  if (!is_debugged(thread)) return;
  if (!thread.is_main()) return debugger_->forget(thread);
  debugger_->end(*thread.process->status, "");
  debugger_.reset();
}

void Watcher::poll_gdb() {
  if (debugger_) debugger_->poll();
}

bool Watcher::stop_in_gdb(std::string_view why) { return debugger_ && debugger_->stop_anywhere(why); }

void Watcher::send_signal(uint32_t process, int signal, WorldTime held_until) {
  const GuestProcess& receiver = watch_.processes->at(process - 1);
  Kernel& kernel = *kernels_.at(receiver.machine);
  if (const Thread* main = kernel.find_thread_in_guest(receiver.id)) kernel.signals.send(*main->process, signal);
  held_until_ = held_until;
}

Result<std::vector<std::string>> Watcher::export_processes(uint32_t machine, const CoreExport& how) {
  Kernel* const kernel = kernels_.contains(machine) ? kernels_.at(machine) : nullptr;
  std::vector<const GuestProcess*> wanted;
  for (const uint32_t number : log_->last_failures(machine))
    if (cores_.contains(number)) wanted.push_back(&watch_.processes->at(number - 1));
  for (const GuestProcess& one : *watch_.processes)
    if (one.machine == machine && one.ended == GuestProcess::kAlive && one.failure.empty() && !one.program.empty())
      wanted.push_back(&one);
  const GuestProcess* first = prime_suspect(
      *watch_.processes, log_->now(), [&](const GuestProcess& one) { return std::ranges::count(wanted, &one) > 0; });
  std::ranges::stable_partition(wanted, [&](const GuestProcess* one) { return one == first; });

  std::vector<std::string> paths;
  CoreExport left = how;
  for (const GuestProcess* one : wanted) {
    std::optional<CoreFile> fresh;
    if (one->ended == GuestProcess::kAlive && one->failure.empty()) {
      const Thread* main = kernel ? kernel->find_thread_in_guest(one->id) : nullptr;
      if (!main) continue;
      fresh.emplace(*kernel, *main, 0, left.max_bytes);
    }
    const CoreFile& core = fresh ? *fresh : cores_.at(one->number);
    const uint64_t bytes = core.bytes_to_save(left);
    if (bytes >= left.max_bytes) continue;
    paths.push_back(TRY(core.save(left)));
    left.max_bytes -= bytes;
  }
  if (kernel && !paths.empty()) std::ofstream(how.folder + "/threads.txt") << describe_threads(*kernel);
  return paths;
}

}  // namespace mneme::sim::guest
