#include "core/service/notify/pubsub/pending_deliveries.h"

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

void PendingDeliveries::add(const replica::EntryWatcher::Entry& entry, uint32_t position, Instant now) {
  Shard& shard = shards_[entry.group];
  const LogPlace place{entry.index, position};
  if (place <= shard.settled) return;
  shard.last = place;
  shard.leads = entry.leads;
  shard.unbroken_after = entry.unbroken_after;
  if (!shard.unsettled_since) shard.unsettled_since = now;
  active_.insert(entry.group);
  Delivery delivery{.begin = place, .since = now, .is_replayed = entry.is_replayed};
  if (const auto early = shard.early.extract(place)) {
    --deliveries_;
    if (early.mapped().receipts >= early.mapped().parts) return;
    delivery.receipts = early.mapped().receipts;
  }
  LogPlace noted = place;
  // Without room, one record stands for all further deliveries. No receipt confirms it, but another replica may settle
  // it.
  if (deliveries_ >= max_deliveries_) {
    noted = shard.last = LogPlace::end_of(entry.index);
    if (!shard.unconfirmed.empty() && shard.unconfirmed.rbegin()->first.nth == noted.nth) {
      const auto merged = shard.unconfirmed.extract(std::prev(shard.unconfirmed.end()));
      --deliveries_;
      delivery.since = merged.mapped().since;
      delivery.begin = merged.mapped().begin;
    }
  }
  deliveries_ += shard.unconfirmed.emplace(noted, delivery).second ? 1 : 0;
}

void PendingDeliveries::take(const replica::Receipt& receipt) {
  Shard& shard = shards_[receipt.group];
  if (receipt.place <= shard.settled) return;
  if (const auto delivery = shard.unconfirmed.find(receipt.place); delivery != shard.unconfirmed.end()) {
    if (++delivery->second.receipts < receipt.parts) return;
    shard.unconfirmed.erase(delivery);
    --deliveries_;
  } else if (receipt.place > shard.last && deliveries_ < max_deliveries_ / 2) {
    const auto [early, is_new] = shard.early.try_emplace(receipt.place, Early{.parts = receipt.parts});
    ++early->second.receipts;
    deliveries_ += is_new ? 1 : 0;
  }
}

bool PendingDeliveries::take(const Settlement& settlement) {
  Shard& shard = shards_[settlement.group];
  // Several replicas may report the same loss, or one that another replica knows as confirmed.
  const bool is_new = settlement.through > shard.settled;
  settle(settlement.group, shard, settlement.through);
  const bool is_loss = settlement.is_loss || (settlement.is_replay && has_outlived_restart);
  return is_loss && is_new;
}

void PendingDeliveries::settle(GroupId group, Shard& shard, LogPlace through) {
  if (through <= shard.settled) return;
  shard.settled = through;
  deliveries_ -= erase_through(shard.unconfirmed, through) + erase_through(shard.early, through);
  CHECK(deliveries_ >= shard.unconfirmed.size() + shard.early.size());
  shard.unsettled_since.reset();
  if (shard.last <= through) active_.erase(group);
}

bool PendingDeliveries::is_overdue(const Shard& shard, const Delivery& delivery, Instant now) const {
  return now - delivery.since >= timeout_ + delay(shard);
}

bool PendingDeliveries::needs_round(Instant now) const {
  return std::ranges::any_of(active_, [&](GroupId group) {
    const Shard& shard = shards_.at(group);
    return !shard.unconfirmed.empty() && is_overdue(shard, shard.unconfirmed.begin()->second, now);
  });
}

std::optional<Settlement> PendingDeliveries::settlement_of(GroupId group, Shard& shard, Instant now) const {
  if (!shard.unsettled_since) shard.unsettled_since = now;
  if (!shard.unconfirmed.empty() && is_overdue(shard, shard.unconfirmed.begin()->second, now)) {
    // One disconnection covers the deliveries of about the same time, which have probably failed for the same reason.
    Settlement settlement{group};
    for (const auto& [place, delivery] : shard.unconfirmed) {
      if (now - delivery.since < timeout_ / 2 && !(delivery.is_replayed && !shard.settled)) break;
      settlement.through = place;
      if (delivery.is_replayed && !shard.settled)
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
  const LogPlace through =
      shard.unconfirmed.empty() ? shard.last : place_before(shard.unconfirmed.begin()->second.begin);
  // A first settlement below replayed deliveries would make those look lost.
  const bool hides_replay =
      !shard.settled && !shard.unconfirmed.empty() && shard.unconfirmed.begin()->second.is_replayed;
  if (through <= shard.settled || hides_replay) return std::nullopt;
  return Settlement{group, through};
}

void PendingDeliveries::take_due(Instant now, const std::function<void(const Settlement&)>& send) {
  for (const GroupId group : std::vector(active_.begin(), active_.end()))
    if (const auto settlement = settlement_of(group, shards_.at(group), now)) send(*settlement);
}

void PendingDeliveries::put_marks(std::string& out) const {
  for (const auto& [group, shard] : shards_) {
    if (!shard.settled) continue;
    Writer(out).id(group);
    shard.settled->encode(out);
  }
  Writer(out).id(GroupId());
}

void PendingDeliveries::take_marks(Reader& in) {
  while (const auto group = in.id<GroupId>())
    if (const LogPlace through = LogPlace::decode(in); in.ok()) settle(group, shards_[group], through);
}

void PendingDeliveries::forget_unless(const std::function<bool(GroupId)>& exists) {
  std::erase_if(shards_, [&](const auto& one) {
    if (active_.contains(one.first) || exists(one.first)) return false;
    deliveries_ -= one.second.early.size();
    return true;
  });
}

}  // namespace mneme::node
