// Follows the keys that change in all shards, for the Tracker.
//
// For each shard it keeps the log index up to which it has reported, and asks a replica for the later changes
// (core/kv/table/recent_changes.h). poll() does so with linearizable reads. A reply therefore *confirms* the shard: all
// writes that were acknowledged before the poll began have been reported, whichever leader has committed them.
// follow_replicas() asks the replicas of this node directly, which is quicker, but confirms nothing.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "core/cluster/map_cache.h"
#include "core/kv/table/recent_changes.h"
#include "core/replica/replica_table.h"
#include "core/service/routing/router.h"

namespace mneme::node {

class ChangeFeeds {
 public:
  // Neither function may suspend.
  struct Listener {
    std::function<void(const kv::ChangeList::Change&)> changed;
    std::function<void()> lost;  // some changes of a shard cannot be known
  };

  // All references outlive this object.
  ChangeFeeds(Env& env, const MapCache& map, const replica::ReplicaTable& replicas, Router& router, Listener listener)
      : env_(env), map_(map), replicas_(replicas), router_(router), listener_(std::move(listener)) {}

  // Returns the pause before the next call. Suspends, for as long as a request may take.
  Duration poll();
  void follow_replicas();
  // Reports all writes to these shards that have been acknowledged. Suspends like poll(). Returns false if a shard has
  // not answered.
  bool catch_up_with(const std::set<GroupId>& groups);
  std::set<GroupId> shards_with_locks() const;  // Looks only at the replicas on this node.
  // True if the node is alone. Then follow_replicas() sees every single-shard write before its client gets the reply.
  bool has_no_lag() const { return map_.map().nodes().size() == 1; }
  // The time for which all shards are confirmed, or nullopt if some shard has never been confirmed.
  std::optional<Instant> confirmed_at() const;

 private:
  struct Feed {
    std::optional<LogIndex> reported;
    std::optional<Instant> confirmed_at;
  };

  replica::Request read_for(const shard::Shard& shard, LogIndex after) const;
  void follow_layout();
  void take(Feed& feed, const kv::ChangeList& list);

  Env& env_;
  const MapCache& map_;
  const replica::ReplicaTable& replicas_;
  Router& router_;
  Listener listener_;
  std::map<GroupId, Feed> feeds_;  // One for each shard in the map of the last poll.
  uint64_t layout_ = 0;            // The layout number of those shards.
};

}  // namespace mneme::node
