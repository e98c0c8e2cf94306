// A layout is a set of data shards with its placement rules. A reshard replaces one layout by another as a whole:
//
//   BeginReshard   stages new groups beside the live ones. They are not in Map::shards(), so no client reaches them
//                  (core/service/upkeep/reshard copies the keys, and seals the live groups for the last of them)
//   EndReshard     commits: the staged groups become the live ones, and those are retired.
//                  Or aborts: the staged groups are retired
//
// A sealed group serves no client (core/kv/upkeep/reshard.h). Staged groups begin sealed. A group is unsealed only if
// it is live and the attempt that has sealed it is over, so two layouts never serve at the same time. Nodes delete the
// replicas of retired groups. While groups are staged, only leadership may change in the live ones.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/shard/slot_rules.h"
#include "core/store/ids.h"

namespace mneme::shard {

inline constexpr size_t kMaxReasonBytes = 1024;
inline constexpr uint64_t kLongestPauseMs = 60'000;

// The epochs of a layout begin above those of all earlier ones, so an epoch tells the layout, and no token of WATCH
// passes from one to the next.
inline constexpr uint64_t kEpochsPerLayout = 1'000'000;
constexpr Epoch first_epoch_of(uint64_t layout) { return Epoch(layout * kEpochsPerLayout + 1); }
constexpr uint64_t layout_of(Epoch epoch) { return epoch.value / kEpochsPerLayout; }

// The node that copies a live shard, from its own replica.
struct ShardSource {
  GroupId group;
  NodeId node;

  bool operator==(const ShardSource&) const = default;
};

struct ReshardPlan {
  uint32_t shards = 0;
  SlotRules rules;
  uint64_t max_pause_ms = 0;
  NodeId driver;                     // the node that leads the attempt
  std::vector<NodeId> nodes;         // The nodes that get the replicas of the new shards, ascending.
  std::vector<ShardSource> sources;  // one for each live data shard, ascending

  bool operator==(const ReshardPlan&) const = default;
};

struct StagedLayout {
  ReshardPlan plan;  // Here, plan.nodes is in the order in which the nodes get replicas.
  GroupId first_group;
  uint32_t copies = 0;

  bool operator==(const StagedLayout&) const = default;
};

enum class ReshardOutcome : uint8_t {
  kCommitted = 1,
  kInterrupted,  // another attempt may succeed
  kGivenUp,
};

struct ReshardEnd {
  ReshardOutcome outcome = ReshardOutcome::kInterrupted;
  uint64_t pause_ms = 0;  // from the barrier to the decision
  std::string reason;     // for operators

  bool operator==(const ReshardEnd&) const = default;
};

struct Layout {
  uint64_t number = 0;    // The number of the attempt that has made the live shards; 0 for the layout of the founding.
  uint64_t attempts = 0;  // The number of the latest attempt.
  std::optional<StagedLayout> staged;  // What the latest attempt has staged, while that attempt lasts.
  ReshardEnd last_end;                 // The result of the latest attempt that has ended.

  bool operator==(const Layout&) const = default;

  bool is_under_way(uint64_t attempt) const { return staged && attempt == attempts; }
  bool has_ended(uint64_t attempt) const { return attempt <= attempts && !is_under_way(attempt); }
};

}  // namespace mneme::shard
