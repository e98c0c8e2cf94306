// The specification of one node's feeds of changed keys (core/service/notify/tracking/change_feeds.h). The property is
// "caches".
//
// When the feeds are confirmed for a time, they have reported every change that any replica of any shard had applied
// before that time, or have reported since then that changes are lost. The rule covers the keys of all clients, so a
// wrong step fails the run also if no client caches that key.
#pragma once

#include <map>

#include "core/kv/table/recent_changes.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

// All times are of the node's clock.
class FeedSpec {
 public:
  using Key = std::optional<std::string>;  // Nullopt stands for any key of the entry.

  void changed(GroupId group, LogIndex index, Key key, Instant now) {
    unreported_.try_emplace({index, std::move(key)}, group, now);
  }

  // A null `change` says that changes are lost.
  void reported(const kv::ChangeList::Change* change) {
    if (change == nullptr || !change->key) return unreported_.clear();
    unreported_.erase({change->index, change->key});
    unreported_.erase({change->index, Key()});
  }

  // Returns an error message without its subject.
  Violation confirmed(Instant time) {
    if (confirmed_ == time) return {};
    confirmed_ = time;
    for (const auto& [change, applied] : unreported_)
      if (applied.second < time)
        return fmt::format("confirms the caches of its clients, but has missed that entry {} of group {} changed {}",
                           change.first, applied.first, shown_word(change.second.value_or("a key")));
    return {};
  }

 private:
  std::map<std::pair<LogIndex, Key>, std::pair<GroupId, Instant>> unreported_;
  std::optional<Instant> confirmed_;
};

}  // namespace mneme::sim
