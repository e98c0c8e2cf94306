#include "cmd/sim/stopped_run.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "cmd/common/text_layout.h"
#include "core/base/printable.h"
#include "sim/world/network.h"

namespace mneme::cmd {

namespace {

std::string_view describe(sim::EventKind kind) {
  switch (kind) {
    case sim::EventKind::kTimer: return "a timer fires";
    case sim::EventKind::kDelivery: return "data arrives";
    case sim::EventKind::kConnection: return "a connection opens, or ends";
    case sim::EventKind::kDisk: return "a disk operation ends";
    case sim::EventKind::kFault: return "a fault strikes";
    case sim::EventKind::kBoot: return "a process starts";
    case sim::EventKind::kFiber: return "a fiber runs";
    case sim::EventKind::kJob: return "a job begins, or ends";
    case sim::EventKind::kOutput: break;  // never an event
  }
  return "";
}

bool is_paused(sim::Machine& machine) {
  return machine.running() && machine.cpu().held_until() - machine.world().now() >= sim::kMillisecond;
}

std::string_view state_of(sim::Machine& machine) {
  if (machine.unwinding()) return "ends";
  if (!machine.running()) return machine.powered() ? "down" : "no power";
  return is_paused(machine) ? "paused" : "runs";
}

std::string clocks_of(const sim::Machine& machine) {
  const int64_t ms = machine.options().wall_offset_ms;
  const int32_t ppm = machine.options().drift_ppm;
  if (ms == 0 && ppm == 0) return "exact";
  return fmt::format("{:+} {}, {:+} ppm", std::abs(ms) < 100'000 ? ms : ms / 1000, std::abs(ms) < 100'000 ? "ms" : "s",
                     ppm);
}

}  // namespace

sim::WorldTime time_of_failure(const sim::RunResult& result) {
  return result.found_at >= 0 ? std::min(result.found_at + 1, result.virtual_ns) : result.virtual_ns;
}

std::string exact_time(sim::WorldTime at) {
  return fmt::format("{}.{:06} s", at / 1'000'000'000, at / 1000 % 1'000'000);
}

std::string show_event(const StoppedRun& run) {
  const sim::RunTrace& trace = run.world->trace();
  const uint32_t actor = trace.event_actor();
  return fmt::format("{}, before event {} of {}: {}\n", exact_time(run.world->now()), trace.event_count(),
                     actor == 0 ? "the world" : run.world->machine(actor).name(), describe(trace.event_kind()));
}

std::string show_machines(const StoppedRun& run) {
  constexpr std::string_view kColumns = "{:<9} {:<9} {:<18}  {}";
  constexpr size_t kRoleColumn = 40;
  std::string text = fmt::format(kColumns, "machine", "state", "wall clock, drift", "role") + "\n";
  for (uint32_t n = 1; n <= run.world->machine_count(); ++n) {
    sim::Machine& machine = run.world->machine(n);
    const std::string line = fmt::format(kColumns, machine.name(), state_of(machine), clocks_of(machine),
                                         n <= run.servers ? printable(run.inspector->role_of(n)) : "");
    text += wrapped(line.substr(0, line.find_last_not_of(' ') + 1), kRoleColumn) + "\n";
  }
  return text;
}

std::string show_machine(const StoppedRun& run, sim::Machine& machine) {
  std::string text = fmt::format("{}: {}", machine.name(), state_of(machine));
  if (is_paused(machine)) text += " until " + exact_time(machine.cpu().held_until());
  text += fmt::format("; starts so far: {}; wall clock, drift: {}\n", machine.boots(), clocks_of(machine));
  if (const sim::Machine::Process* process = machine.process())
    text += fmt::format("{} open files, {} connections, {} listeners\n", process->disk->open_files(),
                        run.world->network().open_streams(machine.actor()),
                        run.world->network().open_listeners(machine.actor()));
  text += run.inspector->threads_of(machine.actor());
  return machine.actor() <= run.servers ? text + run.inspector->state_of(machine.actor()) : text;
}

std::string show_disk(sim::Machine& machine) {
  const sim::DiskFailures& failures = machine.disk().failures;
  std::string text;
  if (failures.next_sync) text += "fault: the next sync fails\n";
  if (failures.lying) text += "fault: syncs succeed and do nothing\n";
  if (failures.full) text += "fault: the disk is full\n";
  if (failures.hung) text += "fault: no operation completes\n";
  if (failures.slowness > 1) text += fmt::format("fault: {} times slower than usual\n", failures.slowness);
  const std::vector<sim::DiskState::File> files = machine.disk().files();
  if (files.empty()) return text + "no files\n";
  text += fmt::format("{:>12}  {:>12}  {}\n", "bytes", "not synced", "file");
  for (const sim::DiskState::File& file : files)
    text += fmt::format("{:>12}  {:>12}  {}{}\n", file.size, file.unsynced, printable(file.path),
                        file.unsynced_name ? "  (name not synced)" : "");
  return text;
}

std::string show_flight(const StoppedRun& run, const sim::Machine* machine) {
  constexpr size_t kMostLines = 40;
  std::vector<sim::Network::InFlight> all = run.world->network().in_flight();
  if (machine)
    std::erase_if(all, [&](const auto& one) { return one.from != machine->actor() && one.to != machine->actor(); });
  if (all.empty()) return "nothing is in flight\n";
  std::ranges::stable_sort(all, {}, &sim::Network::InFlight::arrives_at);
  std::string text;
  for (const sim::Network::InFlight& one : std::span(all).first(std::min(all.size(), kMostLines)))
    text += fmt::format("arrives {:>13}  {:>8} -> {:<8}  {:<18} sent {}, connection {}\n", exact_time(one.arrives_at),
                        run.world->machine(one.from).name(), run.world->machine(one.to).name(),
                        one.bytes == 0 ? std::string(one.kind) : fmt::format("{} bytes", one.bytes),
                        exact_time(one.sent_at), one.connection);
  if (all.size() > kMostLines)
    text += fmt::format("{} more arrive later; 'flight n1' shows only those of n1\n", all.size() - kMostLines);
  return text;
}

}  // namespace mneme::cmd
