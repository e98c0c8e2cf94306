// Checks the cluster's shape by the groups' logs alone: slots, epochs, replicas, and what the shard map says of them.
//
// Every entry is checked when the first replica applies it:
//   slots     No two groups of a layout have the same slot. Once all founding groups have begun, every slot has a
//             group in the live layout.
//   switch    Only groups of the map's live layout are without a seal, so two layouts never serve at once. The map
//             commits a reshard only if that attempt has sealed all old groups and settled all new ones.
//   replicas  A replica that was removed from its group never returns with the same generation.
//   map       The shard map is consistent. Its slots and replicas of a group at an epoch are those of the group's log
//             at that epoch, and it has no epoch that the log has not reached. Epochs, versions and counters never
//             fall. An operation on a shard begins only after the last one has ended, and only if its target node is
//             up. Late commands do not change it (late_commands.h).
//   state     The slots and epoch that each replica has are those that the log gives up to its applied index.
//
// The caller passes entries and replicas in. Each check returns a sentence about a violation, or nothing.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "core/kv/entries/batch.h"
#include "core/kv/state/shard_state.h"
#include "core/raft/configuration.h"
#include "core/raft/types.h"
#include "core/shard/map.h"
#include "sim/store/model/late_commands.h"
#include "sim/store/model/seal.h"

namespace mneme::sim {

// The configuration in the shard map's form.
shard::Configuration in_the_map(const raft::Configuration& configuration);
// None if the entry is no batch. They point into the entry.
std::vector<std::vector<std::string_view>> commands_of(const raft::Entry& entry);

// Applies an internal command to a shard's slots and epoch. Returns the state of the child if the command splits.
std::optional<kv::ShardState> change_shard(kv::ShardState& state, const std::vector<std::string_view>& args);

class KvShape {
 public:
  // `founding`: the number of data groups that the cluster begins with.
  explicit KvShape(uint32_t founding) : founding_(founding) {}

  // Checks the next entry of the group's log. Entries that were passed in before are ignored. In a split child's log,
  // index 1 stands for the state that the child has from its parent.
  Violation applied(GroupId group, const raft::Entry& entry);
  // Checks the shard state of a replica that has applied the log up to `applied`.
  Violation shown(NodeId node, GroupId group, LogIndex applied, const kv::ShardState& state) const;
  // Notes that a replica uses this configuration, committed or not.
  void in_force(GroupId group, LogIndex index, const raft::Configuration& configuration);

  // The shard map as the meta group's log gives it; empty before founding.
  const shard::Map& map() const { return map_; }
  // All groups seen so far, by id; groups() leaves out those that a reshard has retired.
  std::vector<GroupId> all_groups() const;
  std::vector<GroupId> groups() const;
  // Every configuration that a replica may use now: the last committed one, and later ones that may still be committed.
  // Empty if the group is unknown.
  const std::vector<raft::Configuration>& configurations(GroupId group) const;
  // Whether the replicas for which counts(id) is true are a majority in each of these configurations.
  template <class Counts>
  bool has_majority(GroupId group, const Counts& counts) const {
    for (const raft::Configuration& configuration : configurations(group))
      for (const auto* half : {&configuration.voters, &configuration.outgoing})
        if (!half->empty() && std::ranges::count_if(*half, counts) <= std::ssize(*half) / 2) return false;
    return true;
  }
  // If a split has made this state: the parent, and its last index before the split. Otherwise zeros.
  using Place = std::pair<GroupId, LogIndex>;
  Place split_before(GroupId id, LogIndex at) const {
    return splits_.contains({id, at}) ? splits_.at({id, at}) : Place();
  }

 private:
  // A group's state from an index on.
  struct Since {
    LogIndex index;
    kv::ShardState state;
    raft::Configuration configuration;
  };
  struct Group {
    LogIndex last;                          // index of the last entry
    std::vector<Since> history;             // one for each change, by index
    std::set<ReplicaId> removed;            // former members
    LogIndex committed;                     // index of the last committed configuration
    std::vector<LogIndex> configured;       // index of each configuration in `live`
    std::vector<raft::Configuration> live;  // see configurations()
    Seal seal;
    bool is_settled = false;  // as a staged group
  };

  // The group's present state.
  Since now(const Group& group) const { return group.history.empty() ? Since() : group.history.back(); }
  // These apply one entry or command. Each returns a sentence about a violation, or nothing.
  Violation configure(GroupId id, Group& group, const raft::Entry& entry);
  Violation execute(GroupId id, LogIndex index, const std::vector<std::string_view>& args);
  Violation change_map(std::string_view command);
  // Compares what the map says of a shard with the shard's log.
  Violation check_shard(const shard::Shard& shard) const;
  // Whether slots overlap or are missing.
  Violation check_slots();
  Violation check_seals() const;
  // The map has just replaced the layout of `before`.
  Violation check_commit(const shard::Map& before) const;

  uint32_t founding_;
  bool whole_ = false;  // all founding groups have begun
  std::map<GroupId, Group> groups_;
  shard::Map map_;
  LateCommands late_;
  std::map<Place, Place> splits_;
};

}  // namespace mneme::sim
