// Checks that a late or repeated command leaves the shard map unchanged, as core/shard/command.h promises.
//
// A node sends a command again if it gets no answer, and the first copy may arrive at any later time. Faults rarely
// delay that copy until the map has moved on. So after each change, this oracle tries earlier commands on a copy of the
// map: the last ones, and one of all. It also tries to remove each node, which must leave a valid map.
#pragma once

#include "core/shard/map.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

class LateCommands {
 public:
  // `command` has just changed the map to `map`. Returns a violation, if there is one.
  Violation changed(const shard::Map& map, const shard::Command& command) {
    constexpr size_t kLastCommands = 4;
    for (const auto& [id, node] : map.nodes())
      if (shard::Map copy = map; copy.apply(shard::RemoveNode{id}) && copy.check())
        return fmt::format("after a removal of node {} from version {} of the map, {}", id, map.version(),
                           *copy.check());
    // This command names only the factor that it replaces, so it is valid again when that factor returns.
    if (std::holds_alternative<shard::SetReplicationFactor>(command)) return {};
    earlier_.push_back({command, map.version()});
    // The planner may abandon a transfer while the new leader reports it as made. Only the first of the two counts.
    if (const auto* made = std::get_if<shard::AdvanceOperation>(&command); made && made->step == shard::Step::kTransfer)
      earlier_.push_back({shard::AbandonOperation{made->operation, made->step, made->report}, map.version()});
    if (const auto* left = std::get_if<shard::AbandonOperation>(&command);
        left && left->step == shard::Step::kTransfer) {
      shard::Report report = left->report;
      report.term = map.shard(report.group)->last_report.term.next();
      report.leader = map.shard(report.group)->operation->target.node;
      earlier_.push_back({shard::AdvanceOperation{left->operation, left->step, std::move(report)}, map.version()});
    }
    const bool tries_all = std::holds_alternative<shard::RemoveNode>(command);  // any command may name the node
    for (const Earlier& earlier :
         std::span(earlier_).last(std::min(earlier_.size(), tries_all ? SIZE_MAX : kLastCommands)))
      if (auto wrong = try_again(map, earlier)) return wrong;
    return try_again(map, earlier_[mix(map.version()) % earlier_.size()]);
  }

 private:
  struct Earlier {
    shard::Command command;
    uint64_t version;  // The version of the map that the command has made.
  };

  static Violation try_again(const shard::Map& map, const Earlier& earlier) {
    shard::Map copy = map;
    (void)copy.apply(earlier.command);
    if (copy == map) return {};
    return fmt::format("a late command of kind {} from version {} would change version {} of the map",
                       earlier.command.index() + 1, earlier.version, map.version());
  }

  std::vector<Earlier> earlier_;
};

}  // namespace mneme::sim
