// The drill of one node's storage and commands. In each round the node starts, and a Mixer takes some turns. Most keys
// are only in files, so FLUSHALL and SWAPDB overtake loads, and are undone when a later command misses a key.
//
//   - Each reply is the model's, and a restart keeps each transaction that has its reply; no transaction is kept in
//   part.
//   - Keys that have expired are neither counted nor listed, even before they are removed.
//   - Files that are not the node's stay where they are.
#include <fmt/format.h>

#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/drills/lone_node.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kNodeCallKinds = 160;  // somewhat more than one process makes

class NodeDrill {
 public:
  explicit NodeDrill(ToolMachine& machine) : machine_(machine), node_(machine) {
    install(machine.disk(), {{LoneNode::kDirectory, std::nullopt}});
  }
  Result<void> round();

 private:
  void add_stray_files();

  ToolMachine& machine_;
  LoneNode node_;
  DiskImage strays_;
};

// An operator's copies and notes, and the files of a group that the log does not know.
void NodeDrill::add_stray_files() {
  mount(strays_, LoneNode::kDirectory,
        {{"group-2.bak", std::nullopt},
         {"group-notes", SparseBytes()},
         {"group-99", std::nullopt},
         {"sorted", std::nullopt},
         {"sorted/group-2-1.bak", SparseBytes()},
         {"sorted/group-99-9999", SparseBytes()}});
  DiskImage files = image_of(machine_.disk().tree());
  files.insert(strays_.begin(), strays_.end());
  install(machine_.disk(), files);
}

Result<void> NodeDrill::round() {
  Result<void> ended = node_.run(
      [this](const Mixer::Client& client) { return node_.take_turns(client, machine_.draw(2, 8)); }, kNodeCallKinds);
  TRY(machine_.verdict());
  if (!ended && ended.error().code != ErrorCode::kClosed) return ended;
  for (const auto& [path, bytes] : strays_)
    if (!machine_.disk().contains(path)) return fail(ErrorCode::kCorrupt, "the node has removed " + path);
  machine_.crash(machine_.draw_crash());
  if (ended && machine_.draw(0, 3) == 0) add_stray_files();
  return {};
}

}  // namespace

Result<void> drill_node(ToolMachine& machine, uint64_t rounds) {
  for (NodeDrill drill(machine); rounds > 0; --rounds) TRY(drill.round());
  return {};
}

}  // namespace mneme::sim
