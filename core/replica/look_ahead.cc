#include "core/replica/look_ahead.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/table/demand.h"

namespace mneme::replica {

void LookAhead::advance(const raft::EntryLog& log, const std::shared_ptr<kv::StateMachine>& machine,
                        const std::function<void()>& loaded) {
  for (; !wanted_.empty() && wanted_.front().index <= machine->applied(); wanted_.pop_front())
    pinned_keys_ -= wanted_.front().demand->pinned_keys();
  CHECK(!wanted_.empty() || pinned_keys_ == 0);
  if (machine->table().contents.keys.is_resident()) return;
  const size_t max_keys = machine->table().cache()->tuning().look_ahead_keys;
  next_ = std::max({next_, machine->applied().next(), log.first()});
  // Also bounded in entries, because a replay finds thousands at once whose keys may all be in memory.
  const LogIndex last = std::min(log.last(), LogIndex(machine->applied().value + max_keys));
  for (; next_ <= last && pinned_keys_ < max_keys; next_ = next_.next()) {
    const raft::Entry& entry = log.at(next_);
    std::shared_ptr<kv::Demand> demand =
        entry.kind == raft::EntryKind::kData ? kv::demand_of_entry(machine->table(), *entry.payload) : nullptr;
    if (!demand) continue;
    CHECK(wanted_.empty() || wanted_.back().index < next_);
    pinned_keys_ += demand->pinned_keys();
    loader_.load(demand, machine, loaded);
    wanted_.push_back({next_, std::move(demand)});
  }
}

void LookAhead::forget_from(LogIndex index) {
  for (; !wanted_.empty() && wanted_.back().index >= index; wanted_.pop_back())
    pinned_keys_ -= wanted_.back().demand->pinned_keys();
  next_ = std::min(next_, index);
}

bool LookAhead::is_loading(LogIndex index) const {
  const auto found = std::ranges::lower_bound(wanted_, index, {}, &Wanted::index);
  return found != wanted_.end() && found->index == index && found->demand->running > 0;
}

}  // namespace mneme::replica
