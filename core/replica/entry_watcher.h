// Is told on every replica what applied entries have for subscribers: keyspace events and published messages. So these
// are not lost with the node that should send them (core/service/notify/pubsub/notifier.h).
#pragma once

#include <cstdint>

#include "core/kv/effects/events.h"
#include "core/store/ids.h"

namespace mneme::replica {

// No function suspends or uses the replica.
class EntryWatcher {
 public:
  struct Entry {
    GroupId group;
    LogIndex index;
    LogIndex unbroken_after;   // this process has applied all entries of the group between that index and this entry
    bool leads = false;        // This replica leads the group.
    bool is_replayed = false;  // an earlier process has stored the entry, and may have applied it
  };

  virtual void add_events(const Entry& entry, kv::UnitEvents& events) = 0;  // takes them all
  // Called when a unit has published messages. `position` is that of its last command.
  virtual void add_pending_delivery(const Entry& entry, uint32_t position) = 0;
  virtual void splits(const Entry& entry) = 0;
  virtual void applied(const Entry& entry) = 0;  // follows the other calls for the entry

 protected:
  ~EntryWatcher() = default;
};

}  // namespace mneme::replica
