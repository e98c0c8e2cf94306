// The planner: decides which operations on shards should begin next, from the shard map and the liveness of nodes.
//
// Goals, most important first:
//   1. Repair: replace replicas on lost or draining nodes, add missing replicas, remove surplus ones.
//   2. Spread: place the replicas of a shard in different racks, as far as there are enough racks.
//   3. Split shards that are too large or too busy, unless the cluster has a single node or a single data shard.
//   4. Balance the replicas over the nodes, then the leaders. A replica's weight is a constant plus its size and its
//      load, each relative to the mean and limited, so nodes do not collect many small shards or several large ones.
//      But a healthy node that has all shards and nearly all writers leads them all.
//
// Rules that keep a cluster stable:
//   - A shard has one operation at a time. Pending operations count as done, so nothing is planned twice.
//   - Replicas and leaderships move only if the source or the target is outside a band around the mean weight, and if
//     the weights of the two nodes differ by more than what moves plus a margin. So moves come to an end.
//   - A quarter of the operations is reserved for repair, so balancing never delays it.
//   - Only repair moves replicas of a shard with an unreachable voter. Any other move would make the majority depend on
//     its target, which may be the very machine that has just lost that voter.
//   - Nothing is planned for a shard without a reachable majority of voters, because it could not carry out a change.
//
// plan() depends only on its arguments, and ties go to lower ids. It keeps no memory: a proposal that nobody began is
// proposed again if it is still useful. The time is O((replicas + nodes) log nodes).
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "core/shard/command.h"
#include "core/shard/map.h"
#include "core/store/ids.h"

namespace mneme::shard {

// The time since the caller last heard from a node. A node without an entry counts as unreachable, but not as lost.
struct Liveness {
  NodeId node;
  uint64_t silent_ms = 0;
  uint32_t sickness = 0;    // a shard's leadership only goes to its least sick voters; 0: healthy
  bool is_full = false;     // the node gets no further replicas
  bool is_lagging = false;  // it gets no leadership merely for the balance
};

inline constexpr size_t kLeastPending = 64;
inline constexpr size_t kMostPending = 2048;

// The recommended PlanOptions::max_pending. It grows with the number of nodes, so that repairing a large cluster takes
// no longer than repairing a small one.
[[nodiscard]] constexpr size_t pending_for(size_t nodes) {
  return std::clamp(nodes * kLeastPending / 100, kLeastPending, kMostPending);
}

struct PlanOptions {
  // A node that is silent for longer is unreachable: it gets no replicas. If it is draining, it also counts as lost.
  uint64_t suspect_after_ms = 1'000;
  uint64_t lost_after_ms = 300'000;  // a node that is silent for longer is lost: its replicas are replaced
  // Operations in the cluster at a time, pending ones included. Shards without a majority do not count, because their
  // operations make no progress.
  size_t max_pending = kLeastPending;
  size_t max_pending_per_node = 2;  // operations that copy data from or to the node, or change shards that it leads
  uint64_t split_bytes = 8ull << 30;
  uint64_t split_writes_per_second = 20'000;
  uint32_t band_permille = 50;  // nodes whose weight differs by less from the mean are balanced
  NodeId preferred;             // the first choice for replicas that leave a lost or draining node; 0: none
  NodeId hub;                   // gets nearly all writes of clients; 0: none does
};

struct Proposal {
  BeginOperation command;
  // For the log, such as "move shard 12 from n3 to n7: n3 has 41 replicas, n7 has 12, the mean is 34".
  std::string reason;
};

// A pending operation that should be abandoned, because its target is draining or does not respond. Step 4 in
// map.h describes how.
struct GiveUp {
  GroupId group;
  OperationId operation;
  Step step = Step::kTransfer;
  std::string reason;
};

struct Plan {
  std::vector<GiveUp> give_up;
  std::vector<Proposal> operations;  // most important first
  // Sentences for operators about repairs that are needed and impossible; only the first few.
  std::vector<std::string> obstacles;
};

[[nodiscard]] Plan plan(const Map& map, std::span<const Liveness> liveness, const PlanOptions& options = {});

}  // namespace mneme::shard
