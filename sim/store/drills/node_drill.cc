// The drill of one node's storage and commands. In each round the node starts, and a Mixer takes some steps. Most keys
// are only in files, so FLUSHALL and SWAPDB overtake loads, and are undone when a later command misses a key.
//
//   - Each reply is the model's, and a restart keeps each transaction that has its reply, and none in part.
//   - Keys that have expired are neither counted nor listed, even before they are removed.
//   - A transaction that is refused for memory has no effect.
//   - Files that are not the node's stay where they are.
#include <fmt/format.h>

#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/drills/modelled_node.h"

namespace mneme::sim {

Result<void> drill_node(ToolMachine& machine, uint64_t rounds) {
  constexpr uint64_t kCallKinds = 160;        // somewhat more than one process makes
  constexpr uint64_t kMaxEvents = 1'000'000;  // The limit for one process; a few thousand are usual.
  const size_t memory_bytes = machine.draw(0, 3) == 0 ? 128 * limits::kKiB << machine.draw(0, 6) : 0;
  ModelledNode node(machine, memory_bytes);
  install(machine.disk(), {{LoneNode::kDirectory, std::nullopt}});
  for (DiskImage strays; rounds > 0; --rounds) {
    auto take_steps = [&](const Mixer::Client& client) -> Result<void> {
      if (machine.draw(0, 3) == 0) TRY(node.begin_split(client.caller));
      TRY(node.take_steps(client, machine.draw(2, 8)));
      if (machine.draw(0, 1) == 0) sleep_for(client.env, 1s);  // until stalled fibers have gone on
      return node.check_inside();
    };
    const uint64_t events_before = machine.world().trace().event_count();
    Result<void> ended = node.run(take_steps, kCallKinds);
    TRY(machine.verdict());
    const uint64_t events = machine.world().trace().event_count() - events_before;
    TRY(demand(events < kMaxEvents, "the node spins: a few turns of its client take {} events", events));
    if (!ended && ended.error().code != ErrorCode::kClosed && !node.excuses(ended.error())) return ended;
    for (const auto& [path, bytes] : strays)
      if (!machine.disk().contains(path)) return corrupt("the node has removed {}", path);
    machine.crash(machine.draw_crash());
    if (!ended || machine.draw(0, 3) != 0) continue;
    // An operator's copies and notes, and the files of a group that the log does not know.
    for (const char* name : {"group-2.bak", "group-99", "sorted"})
      mount(strays, LoneNode::kDirectory, {{name, std::nullopt}});
    for (const char* name : {"group-notes", "sorted/group-2-1.bak", "sorted/group-99-9999"})
      mount(strays, LoneNode::kDirectory, {{name, SparseBytes()}});
    DiskImage files = image_of(machine.disk().tree());
    files.insert(strays.begin(), strays.end());
    install(machine.disk(), files);
  }
  if (machine.draw(0, 3) == 0) TRY(drill_old_directory(machine, machine.draw(1, 4)));
  return machine.draw(0, 3) == 0 ? drill_passwords(machine, machine.draw(1, 4)) : Result<void>();
}

}  // namespace mneme::sim
