#include "sim/guest/inspection/inspection.h"

#include <fmt/format.h>

#include <fstream>

#include "sim/guest/inspection/threads.h"

namespace mneme::sim::guest {

void Inspection::add_hooks(Machine& machine, Hooks& hooks) {
  hooks.on_kernel = [this, n = machine.actor()](Kernel* kernel) {
    kernels_.erase(n);
    if (kernel) kernels_[n] = kernel;
  };
  if (!machine.world().trace().recording()) return;
  hooks.before_crash = [this](Kernel& kernel, const Thread& thread, int signal) {
    crashes_.insert_or_assign(kernel.machine.actor(), CoreFile(kernel, thread, signal));
  };
}

std::string Inspection::threads_of(uint32_t machine) const {
  return kernels_.contains(machine) ? describe_threads(*kernels_.at(machine)) : "";
}

Result<std::vector<std::string>> Inspection::export_processes(uint32_t machine, const std::string& folder) const {
  std::vector<std::string> paths;
  if (crashes_.contains(machine)) paths.push_back(TRY(crashes_.at(machine).save(folder)));
  if (!kernels_.contains(machine)) return paths;
  Kernel& kernel = *kernels_.at(machine);
  for (const Thread& thread : kernel.threads())
    if (thread.is_main() && !thread.tracee.ended() && !thread.process->program.empty())
      paths.push_back(TRY(CoreFile(kernel, thread, 0).save(folder)));
  std::ofstream(folder + "/threads.txt") << threads_of(machine);
  return paths;
}

}  // namespace mneme::sim::guest
