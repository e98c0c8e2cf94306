// Finds committed transactions and scripts whose messages were never sent (core/replica/receipt.h).
//
// Each replica notes a *pending delivery* for a unit that has published. The receipt from the client's node confirms
// the delivery, and may come before the replica has applied the unit. A delivery that stays unconfirmed for the timeout
// is *lost*: a replica says so in a Settlement, and all nodes disconnect their subscribers. Sending the messages that
// late would put them out of order.
//
// The leader also sends a Settlement for confirmed deliveries. So nodes drop the receipts that they have no use for,
// and a replica that applies old entries after a restart does not wait for their receipts.
//
// No function suspends or does I/O.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/base/time.h"
#include "core/replica/entry_watcher.h"
#include "core/replica/receipt.h"

namespace mneme::node {

using replica::LogPlace;

// Says that no delivery of the shard up to this place is pending. Encoded: group u64, place, u8: 1 if is_loss, plus 2
// if is_replay.
struct Settlement {
  GroupId group;
  LogPlace through;
  bool is_loss = false;  // Some deliveries were not confirmed.
  // Deliveries from before the sender's restart were not confirmed since, and no node knows an earlier settlement.
  // Either all nodes have restarted, or these were the shard's first deliveries, and are lost for subscribers from
  // before the restart.
  bool is_replay = false;

  void encode(std::string& out) const;
  static Settlement decode(Reader& in);  // check Reader::ok() afterwards
};

class PendingDeliveries {
 public:
  // The leader settles after `step`, and followers after twice that. `max_deliveries` also counts early receipts.
  PendingDeliveries(Duration step, Duration timeout, size_t max_deliveries)
      : step_(step), timeout_(timeout), max_deliveries_(max_deliveries) {}

  void add(const replica::EntryWatcher::Entry& entry, uint32_t position, Instant now);
  void take(const replica::Receipt& receipt);
  // Returns true if the settlement reports a loss that this node has not heard of.
  bool take(const Settlement& settlement);
  bool has_outlived_restart = false;  // True if this node's subscribers have outlived a restart of another node.

  bool is_idle() const { return active_.empty(); }
  // True if a loss is due to be reported. Receipts that other nodes have may still prevent that.
  bool needs_round(Instant now) const;
  // Calls `send` for all settlements that are due. `send` may call take().
  void take_due(Instant now, const std::function<void(const Settlement&)>& send);

  void put_marks(std::string& out) const;
  void take_marks(Reader& in);
  void forget_unless(const std::function<bool(GroupId)>& exists);  // Keeps shards with pending deliveries.

  size_t bytes() const { return kDeliveryBytes * deliveries_; }

 private:
  static constexpr size_t kDeliveryBytes = 96;

  struct Delivery {
    LogPlace begin;  // The delivery's place. If this record stands for several deliveries, the place of the first.
    Instant since;   // When the unit was applied.
    uint32_t receipts = 0;
    bool is_replayed = false;
  };
  struct Early {
    uint32_t receipts = 0;
    uint32_t parts = 0;
  };
  struct Shard {
    std::optional<LogPlace> settled;
    std::map<LogPlace, Delivery> unconfirmed;  // Deliveries of units that this node's replica has applied.
    std::map<LogPlace, Early> early;           // Receipts of units that the replica has not applied yet.
    LogPlace last;                             // The latest delivery that the replica has applied.
    LogIndex unbroken_after;                   // see EntryWatcher::Entry
    std::optional<Instant> unsettled_since;
    bool leads = false;
  };

  Duration delay(const Shard& shard) const { return shard.leads ? step_ : 2 * step_; }
  bool is_overdue(const Shard& shard, const Delivery& delivery, Instant now) const;
  std::optional<Settlement> settlement_of(GroupId group, Shard& shard, Instant now) const;
  void settle(GroupId group, Shard& shard, LogPlace through);

  const Duration step_;
  const Duration timeout_;
  const size_t max_deliveries_;
  size_t deliveries_ = 0;  // The number of items in `unconfirmed` and `early` of all shards.
  std::map<GroupId, Shard> shards_;
  std::set<GroupId> active_;  // The groups whose replica has applied a delivery that is not settled.
};

}  // namespace mneme::node
