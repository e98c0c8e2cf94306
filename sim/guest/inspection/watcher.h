// Follows the guests of a run that a person watches, and tells the log of processes and the debugger what they do.
//
// Until watch() is called, guests get no observer, so other runs pay nothing.
#pragma once

#include "sim/guest/inspection/core_file.h"
#include "sim/guest/inspection/gdb/debugger.h"
#include "sim/guest/inspection/process_log.h"
#include "sim/guest/observer.h"

namespace mneme::sim::guest {

class Watcher final : public GuestInspector, private Observer {
 public:
  // `kernels` maps machine numbers to the kernels of the running guests, and outlives this object.
  explicit Watcher(const std::map<uint32_t, Kernel*>& kernels) : kernels_(kernels) {}

  void add_hooks(Machine& machine, Hooks& hooks);
  // Call before a guest ends with all its processes.
  void end_guest(Kernel& kernel);

  void watch(GuestWatch watch) override;
  Result<std::vector<std::string>> export_processes(uint32_t machine, const CoreExport& how) override;
  void debug(GdbSession session) override { session_ = std::move(session); }
  void poll_gdb() override;
  bool stop_in_gdb(std::string_view why) override;
  void send_signal(uint32_t process, int signal, WorldTime held_until) override;
  WorldTime held_until() const override { return held_until_; }

 private:
  bool before_instruction(Thread& thread) override;
  void before_resume(Kernel& kernel, Thread& thread) override;
  bool takes_stop(Kernel& kernel, Thread& thread, Stop stop) override;
  void before_stall(Thread& thread, Duration time) override;
  void before_lap(Thread& thread) override;
  void after_exec(Thread& thread) override { log_->note_exec(thread); }
  void after_end(Thread& thread) override;

  bool is_debugged(const Thread& thread) const { return debugger_ && debugger_->has(thread); }
  void before_failure(Kernel& kernel, Thread& thread, int status);

  const std::map<uint32_t, Kernel*>& kernels_;
  GuestWatch watch_{};
  std::optional<ProcessLog> log_;  // Set by watch().
  // The core files of the processes in ProcessLog::suspects(), keyed by GuestProcess::number.
  std::map<uint32_t, CoreFile> cores_;
  std::optional<GdbSession> session_;      // Set until the session's program begins.
  std::optional<gdb::Debugger> debugger_;  // Set from the start of the session's program until its process ends.
  WorldTime held_until_ = 0;
};

}  // namespace mneme::sim::guest
