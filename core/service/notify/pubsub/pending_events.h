// The keyspace events of this node's replicas that no node has sent yet, and how far those of each shard have been
// sent.
//
// Every replica keeps the events of the entries that it applies. The leader sends them at once, as an EventRun, and
// each node then advances the shard's *mark* and drops what it has kept up to there. If the mark stays behind, as
// after the leader's death, any replica sends its own events. They have their places in the log, so receivers skip
// those that they have had. A run also says from where it is complete, so receivers notice events that nobody has sent.
//
//   pending.add(group, index, event); ... pending.applied(group, index, leads);
//   pending.take_due(now, send);     // the run returns through the MessageLog of each node, also of this one:
//   pending.take(run);
//
// No function suspends or does I/O.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/base/time.h"
#include "core/kv/effects/events.h"
#include "core/replica/receipt.h"

namespace mneme::node {

using replica::LogPlace;

// Encoded: the place, database u8, 1 if by key plus 2 if by event u8, a blob each for name and key.
struct PlacedEvent {
  LogPlace place;
  kv::Event event;

  void encode(std::string& out) const;
  static PlacedEvent decode(Reader& in);  // check Reader::ok() afterwards
};

// All events of a shard between two places. Encoded in this order; a bool is a u8, and `events` is a blob.
struct EventRun {
  GroupId group;
  uint64_t filter = 0;  // the stamp of the sender's filter (shared_filter.h)
  LogPlace after;
  LogPlace through;
  bool follows_drop = false;  // the sender has dropped events before `after` that it did not know as sent
  std::string_view events;    // PlacedEvents, ascending; some may precede `after`

  void encode(std::string& out) const;
  static EventRun decode(Reader& in);  // check Reader::ok() afterwards
};

class PendingEvents {
 public:
  // The leader reports entries without events after `step`, and followers send in its place after twice that.
  // `max_bytes` bounds the events of all shards; further ones are dropped.
  PendingEvents(Duration step, size_t max_bytes) : step_(step), max_bytes_(max_bytes) {}

  // This node's replicas call these while the filter is on.
  void add(GroupId group, LogIndex index, kv::Event event);
  void add_dropped(GroupId group, LogIndex index);  // the entry has had events that were not gathered
  void applied(GroupId group, LogIndex index, bool leads);
  // Makes the group's present events due at once, because those of a split child may follow.
  void hurry(GroupId group);
  void set_filter(uint64_t stamp);
  // Call this for each replica after set_filter(). The replica's next run then tells from where the shard has events,
  // even if the shard stays idle.
  void report(GroupId group, LogIndex applied, bool leads);

  bool is_idle() const { return active_.empty(); }
  bool is_urgent() const { return is_urgent_; }  // True if take_due() has a run to send right now.
  // True if a run is due for which this node should first fetch the latest marks and filter from the other nodes.
  bool needs_round(Instant now);
  // Calls `send` for all runs that are due, by ascending group. Each has about `run_bytes` at most. `send` may call
  // take().
  void take_due(Instant now, size_t run_bytes, const std::function<void(const EventRun&)>& send);

  struct Verdict {
    LogPlace new_after;  // the earlier events of the run have been delivered before
    bool has_gap = false;
  };
  Verdict take(const EventRun& run);
  // True if this node's subscribers have outlived a restart of another node since set_filter().
  bool has_outlived_restart = false;

  void put_marks(std::string& out) const;
  void take_marks(Reader& in);
  void forget_unless(const std::function<bool(GroupId)>& exists);  // keeps shards with unsent events

  size_t bytes() const { return bytes_; }

 private:
  struct Mark {
    uint64_t filter = 0;
    LogPlace through;
  };
  struct Wait {
    LogPlace place;
    Instant since;
  };
  struct Shard {
    std::optional<Mark> mark;
    // The events beyond the mark. None is missing between `complete_after` and `reached`.
    std::deque<PlacedEvent> events;
    LogPlace complete_after;
    LogPlace reached;          // The place that this node's replica has reached.
    LogPlace dropped;          // the last event that did not fit
    std::optional<Wait> wait;  // Since when the replica has waited for the mark to reach a place.
    bool leads = false;
    bool is_hurried = false;
    bool has_had_events = false;  // A run that this node has taken had events.

    LogPlace sent() const { return mark ? mark->through : LogPlace(); }
  };

  Shard& enter(GroupId group, LogIndex index);
  bool has_gap(const Shard& shard) const;
  bool sends_at_once(const Shard& shard) const;
  bool is_due(Shard& shard, Instant now) const;
  void drop_sent(GroupId group, Shard& shard);
  void drop_first(Shard& shard);

  const Duration step_;
  const size_t max_bytes_;
  size_t bytes_ = 0;
  uint64_t filter_ = 0;
  std::map<GroupId, Shard> shards_;
  std::set<GroupId> active_;  // The groups whose replica has passed the mark.
  bool is_urgent_ = false;
};

}  // namespace mneme::node
