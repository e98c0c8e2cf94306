// The planner's view of the shard map: which node holds and leads which shards, as if all pending operations were done.
//
// A Placement exists during one call of plan(). It refers to nodes and shards by numbers: their positions in the order
// of ids. So if two candidates are equal, the one with the lower id wins.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "core/shard/planner.h"

namespace mneme::shard {

struct NodeView {
  NodeId id;
  size_t rack = 0;             // number of the rack; 0: not known
  bool up = false;             // kUp in the map and reachable, so it may get replicas and leadership
  bool reachable = false;      // silent for at most suspect_after_ms
  bool lost = false;           // silent for so long that its replicas are replaced
  bool draining = false;       // kDraining in the map
  bool is_full = false;        // see Liveness
  bool is_lagging = false;     // see Liveness
  uint32_t sickness = 0;       // see Liveness
  size_t leads = 0;            // number of shards that it leads
  uint64_t weight = 0;         // sum over the shards of which it holds a voter
  uint64_t leader_weight = 0;  // sum over the shards that it leads
  size_t busy = 0;             // pending operations that use its bandwidth or change what it leads
  std::vector<size_t> shards;  // the shards of which it holds a voter
};

struct ShardView {
  const Shard* shard = nullptr;
  std::vector<size_t> voters;    // their nodes; of a joint configuration: of the new half
  std::optional<size_t> leader;  // its node, if that is reachable
  uint64_t weight = 0;           // of a replica
  uint64_t leader_weight = 0;    // of the leadership
  bool has_majority = false;     // a majority of the voters is reachable
  bool changeable = false;       // has a majority, no pending operation and no joint configuration
};

// The mean weight of the nodes that are up. A node is balanced if its weight differs by at most `margin`.
struct MeanLoad {
  uint64_t value = 0;
  uint64_t margin = 0;

  bool above(uint64_t weight) const { return weight > value + margin; }
  bool below(uint64_t weight) const { return weight + margin < value; }
};

class Placement {
 public:
  // `map` and `options` must outlive the Placement.
  Placement(const Map& map, std::span<const Liveness> liveness, const PlanOptions& options);

  const std::vector<NodeView>& nodes() const { return nodes_; }
  const std::vector<ShardView>& shards() const { return shards_; }
  std::optional<size_t> number_of(NodeId id) const;
  size_t pending() const { return pending_; }  // operations, pending or assumed, of shards with a majority
  // Means over the nodes that are up.
  MeanLoad mean_weight() const;
  MeanLoad mean_leader_weight() const;
  size_t mean_replicas() const;
  size_t mean_leads() const;

  bool free(size_t node) const { return nodes_[node].busy < options_.max_pending_per_node; }
  // Whether the shard's leader may take part in another operation. True if no leader is known.
  bool leader_free(size_t shard) const { return !shards_[shard].leader || free(*shards_[shard].leader); }

  // Number of the shard's voters in `rack`, without the one on node `except`. 0 if the rack is not known.
  size_t same_rack(size_t shard, std::optional<size_t> except, size_t rack) const;
  // The free node with the smallest weight that may get a replica of the shard, in a rack that holds at most `limit` of
  // its other voters.
  std::optional<size_t> lightest(size_t shard, std::optional<size_t> except, size_t limit) const;
  // Whether such a node exists, free or not.
  bool has_room(size_t shard, std::optional<size_t> except, size_t limit) const;

  // The smallest weight of all free nodes that may get replicas; UINT64_MAX if there are none.
  uint64_t least_weight() const;

  // Updates the view as if `action` were done. Its nodes count as busy, and the shard as not changeable.
  void assume(size_t shard, const Action& action);

 private:
  void add_nodes(std::span<const Liveness> liveness);
  void add_shards();
  void weigh();
  void occupy(size_t node);
  void hold(size_t node, size_t shard);
  void release(size_t node, size_t shard);
  void lead(size_t shard, std::optional<size_t> node);
  void enlist(size_t node);
  void strike(size_t node);
  MeanLoad mean_of(uint64_t NodeView::*weight, uint64_t average_item) const;

  const Map& map_;
  const PlanOptions& options_;
  std::vector<NodeView> nodes_;
  std::vector<ShardView> shards_;
  size_t pending_ = 0;
  std::vector<std::vector<size_t>> up_in_rack_;  // nodes that are up, by rack
  // Free nodes that may get replicas, as (weight, node) by rack; and the racks, as (smallest weight, rack).
  std::vector<std::set<std::pair<uint64_t, size_t>>> racks_;
  std::set<std::pair<uint64_t, size_t>> by_lightest_;
};

}  // namespace mneme::shard
