#include "core/service/notify/pubsub/message_debts.h"

#include <algorithm>
#include <vector>

#include "core/base/check.h"

namespace mneme::node {

namespace {

// Removes the items up to this place, and returns their number.
template <class Map>
size_t erase_through(Map& map, LogPlace place) {
  const size_t before = map.size();
  map.erase(map.begin(), map.upper_bound(place));
  return before - map.size();
}

LogPlace place_before(LogPlace place) {
  return place.nth > 0 ? LogPlace{place.index, place.nth - 1} : LogPlace::end_of(LogIndex(place.index.value - 1));
}

}  // namespace

void Settlement::encode(std::string& out) const {
  Writer(out).id(group);
  through.encode(out);
  Writer(out).u8((is_loss ? 1 : 0) | (is_replay ? 2 : 0));
}

Settlement Settlement::decode(Reader& in) {
  const auto group = in.id<GroupId>();
  const LogPlace through = LogPlace::decode(in);
  const uint8_t flags = in.u8();
  return {group, through, (flags & 1) != 0, (flags & 2) != 0};
}

void MessageDebts::add(const replica::EntryWatcher::Entry& entry, uint32_t position, Instant now) {
  Shard& shard = shards_[entry.group];
  const LogPlace place{entry.index, position};
  if (place <= shard.settled) return;
  shard.last = place;
  shard.leads = entry.leads;
  shard.unbroken_after = entry.unbroken_after;
  if (!shard.unsettled_since) shard.unsettled_since = now;
  active_.insert(entry.group);
  Debt debt{.begin = place, .since = now, .is_replayed = entry.is_replayed};
  if (const auto early = shard.early.extract(place)) {
    --debts_;
    if (early.mapped().receipts >= early.mapped().parts) return;
    debt.receipts = early.mapped().receipts;
  }
  LogPlace noted = place;
  // Without room, one record stands for all further deliveries. No receipt confirms it, but another replica may settle
  // it.
  if (debts_ >= max_debts_) {
    noted = shard.last = LogPlace::end_of(entry.index);
    if (!shard.unpaid.empty() && shard.unpaid.rbegin()->first.nth == noted.nth) {
      const auto merged = shard.unpaid.extract(std::prev(shard.unpaid.end()));
      --debts_;
      debt.since = merged.mapped().since;
      debt.begin = merged.mapped().begin;
    }
  }
  debts_ += shard.unpaid.emplace(noted, debt).second ? 1 : 0;
}

void MessageDebts::take(const replica::Receipt& receipt) {
  Shard& shard = shards_[receipt.group];
  if (receipt.place <= shard.settled) return;
  if (const auto debt = shard.unpaid.find(receipt.place); debt != shard.unpaid.end()) {
    if (++debt->second.receipts < receipt.parts) return;
    shard.unpaid.erase(debt);
    --debts_;
  } else if (receipt.place > shard.last && debts_ < max_debts_ / 2) {
    const auto [early, is_new] = shard.early.try_emplace(receipt.place, Early{.parts = receipt.parts});
    ++early->second.receipts;
    debts_ += is_new ? 1 : 0;
  }
}

bool MessageDebts::take(const Settlement& settlement) {
  Shard& shard = shards_[settlement.group];
  // Several replicas may report the same loss, or one that another replica knows as confirmed.
  const bool is_new = settlement.through > shard.settled;
  settle(settlement.group, shard, settlement.through);
  const bool is_loss = settlement.is_loss || (settlement.is_replay && has_outlived_restart);
  return is_loss && is_new;
}

void MessageDebts::settle(GroupId group, Shard& shard, LogPlace through) {
  if (through <= shard.settled) return;
  shard.settled = through;
  debts_ -= erase_through(shard.unpaid, through) + erase_through(shard.early, through);
  CHECK(debts_ >= shard.unpaid.size() + shard.early.size());
  shard.unsettled_since.reset();
  if (shard.last <= through) active_.erase(group);
}

bool MessageDebts::is_overdue(const Shard& shard, const Debt& debt, Instant now) const {
  return now - debt.since >= timeout_ + delay(shard);
}

bool MessageDebts::needs_news(Instant now) const {
  return std::ranges::any_of(active_, [&](GroupId group) {
    const Shard& shard = shards_.at(group);
    return !shard.unpaid.empty() && is_overdue(shard, shard.unpaid.begin()->second, now);
  });
}

std::optional<Settlement> MessageDebts::settlement_of(GroupId group, Shard& shard, Instant now) const {
  if (!shard.unsettled_since) shard.unsettled_since = now;
  if (!shard.unpaid.empty() && is_overdue(shard, shard.unpaid.begin()->second, now)) {
    // One disconnection covers the deliveries of about the same time, which have probably failed for the same reason.
    Settlement settlement{group};
    for (const auto& [place, debt] : shard.unpaid) {
      if (now - debt.since < timeout_ / 2 && !(debt.is_replayed && !shard.settled)) break;
      settlement.through = place;
      if (debt.is_replayed && !shard.settled)
        settlement.is_replay = true;
      else
        settlement.is_loss = true;
    }
    return settlement;
  }
  // A replica that has skipped entries leaves time for the others to report a loss among those.
  constexpr LogIndex kBeginOfSplitChild(1);
  const bool has_seen_all =
      shard.unbroken_after <= std::max(shard.settled.value_or(LogPlace()).index, kBeginOfSplitChild);
  if (now - *shard.unsettled_since < (has_seen_all ? delay(shard) : 2 * timeout_)) return std::nullopt;
  const LogPlace through = shard.unpaid.empty() ? shard.last : place_before(shard.unpaid.begin()->second.begin);
  // A first settlement below replayed deliveries would make those look lost.
  const bool hides_replay = !shard.settled && !shard.unpaid.empty() && shard.unpaid.begin()->second.is_replayed;
  if (through <= shard.settled || hides_replay) return std::nullopt;
  return Settlement{group, through};
}

void MessageDebts::take_due(Instant now, const std::function<void(const Settlement&)>& send) {
  for (const GroupId group : std::vector(active_.begin(), active_.end()))
    if (const auto settlement = settlement_of(group, shards_.at(group), now)) send(*settlement);
}

void MessageDebts::put_marks(std::string& out) const {
  for (const auto& [group, shard] : shards_) {
    if (!shard.settled) continue;
    Writer(out).id(group);
    shard.settled->encode(out);
  }
  Writer(out).id(GroupId());
}

void MessageDebts::take_marks(Reader& in) {
  while (const auto group = in.id<GroupId>())
    if (const LogPlace through = LogPlace::decode(in); in.ok()) settle(group, shards_[group], through);
}

void MessageDebts::forget_unless(const std::function<bool(GroupId)>& exists) {
  std::erase_if(shards_, [&](const auto& one) {
    if (active_.contains(one.first) || exists(one.first)) return false;
    debts_ -= one.second.early.size();
    return true;
  });
}

}  // namespace mneme::node
