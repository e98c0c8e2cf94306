#include "core/service/notify/pubsub/pending_events.h"

#include <algorithm>
#include <vector>

namespace mneme::node {

void PlacedEvent::encode(std::string& out) const {
  place.encode(out);
  Writer writer(out);
  writer.u8(event.database);
  writer.u8((event.by_key ? 1 : 0) | (event.by_event ? 2 : 0));
  writer.blob(event.name);
  writer.blob(event.key);
}

PlacedEvent PlacedEvent::decode(Reader& in) {
  const LogPlace place = LogPlace::decode(in);
  const uint8_t database = in.u8();
  const uint8_t channels = in.u8();
  return {place, {std::string(in.blob()), std::string(in.blob()), database, (channels & 1) != 0, (channels & 2) != 0}};
}

void EventRun::encode(std::string& out) const {
  Writer writer(out);
  writer.id(group);
  writer.u64(filter);
  after.encode(out);
  through.encode(out);
  writer.u8(follows_drop ? 1 : 0);
  writer.blob(events);
}

EventRun EventRun::decode(Reader& in) {
  return {in.id<GroupId>(), in.u64(), LogPlace::decode(in), LogPlace::decode(in), in.u8() != 0, in.blob()};
}

// --- This node's replicas

// Returns the shard's state, after moving `reached` into the entry at `index`.
PendingEvents::Shard& PendingEvents::enter(GroupId group, LogIndex index) {
  Shard& shard = shards_[group];
  if (shard.reached.index == index) return shard;
  const LogPlace before = LogPlace::end_of(LogIndex(index.value - 1));
  // A new replica of the shard begins before the end of the last one.
  while (!shard.events.empty() && shard.events.back().place > before) {
    bytes_ -= shard.events.back().event.bytes();
    shard.events.pop_back();
  }
  // The replica has skipped entries: after a restart or a snapshot, or while the filter was off.
  if (shard.reached != before) shard.complete_after = before;
  shard.reached = {index, 0};
  return shard;
}

void PendingEvents::add(GroupId group, LogIndex index, kv::Event event) {
  Shard& shard = enter(group, index);
  ++shard.reached.nth;
  if (shard.reached <= shard.sent()) return;
  active_.insert(group);
  if (bytes_ >= max_bytes_) {
    shard.complete_after = shard.dropped = shard.reached;
    return;
  }
  bytes_ += event.bytes();
  shard.events.push_back({shard.reached, std::move(event)});
}

// The later events of the entry get wrong numbers, so the whole entry counts as incomplete.
void PendingEvents::add_dropped(GroupId group, LogIndex index) {
  Shard& shard = enter(group, index);
  shard.complete_after = shard.dropped = LogPlace::end_of(index);
}

void PendingEvents::applied(GroupId group, LogIndex index, bool leads) {
  Shard& shard = enter(group, index);
  shard.reached = LogPlace::end_of(index);
  shard.leads = leads;
  if (shard.reached <= shard.sent()) return;
  active_.insert(group);
  is_urgent_ |= sends_at_once(shard);
}

void PendingEvents::hurry(GroupId group) {
  if (const auto found = shards_.find(group); found != shards_.end() && !found->second.events.empty())
    found->second.is_hurried = is_urgent_ = true;
}

void PendingEvents::set_filter(uint64_t stamp) {
  filter_ = stamp;
  has_outlived_restart = false;
  for (auto& [group, shard] : shards_) shard.complete_after = std::max(shard.complete_after, shard.reached);
}

void PendingEvents::report(GroupId group, LogIndex applied, bool leads) {
  Shard& shard = shards_[group];
  shard.complete_after = shard.reached = std::max(shard.reached, LogPlace::end_of(applied));
  shard.leads = leads;
  if (shard.reached > shard.sent() || !shard.mark || shard.mark->filter < filter_) active_.insert(group);
}

// --- Sending

// Whether a run of this node would disconnect the subscribers. Another replica may still have what this one lacks.
bool PendingEvents::has_gap(const Shard& shard) const {
  if (shard.dropped > shard.sent()) return true;
  return shard.mark && shard.mark->filter >= filter_ && shard.complete_after > shard.sent();
}

bool PendingEvents::sends_at_once(const Shard& shard) const {
  return !shard.events.empty() && (shard.is_hurried || (shard.leads && !has_gap(shard)));
}

bool PendingEvents::is_due(Shard& shard, Instant now) const {
  if (!shard.wait) shard.wait = {shard.reached, now};
  int steps = shard.leads ? 1 : 2;
  // Receivers cannot check the first run of a filter for gaps, so replicas with events go first.
  if (shard.events.empty() && (!shard.mark || shard.mark->filter < filter_)) steps += 3;
  if (has_gap(shard)) steps = 6;
  return sends_at_once(shard) || now - shard.wait->since >= steps * step_;
}

bool PendingEvents::needs_round(Instant now) {
  return std::ranges::any_of(active_, [&](GroupId group) {
    Shard& shard = shards_.at(group);
    // After a reshard, the first events of a shard must follow the last ones of the old shards.
    const bool has_first_events = !shard.has_had_events && !shard.events.empty();
    return is_due(shard, now) && (has_first_events || !shard.mark || shard.mark->filter > filter_ || has_gap(shard));
  });
}

void PendingEvents::take_due(Instant now, size_t run_bytes, const std::function<void(const EventRun&)>& send) {
  is_urgent_ = false;
  std::string events;
  for (const GroupId group : std::vector(active_.begin(), active_.end())) {
    Shard& shard = shards_.at(group);
    if (!is_due(shard, now)) continue;
    do {
      EventRun run{group, filter_, shard.sent(), shard.sent()};
      for (events.clear(); !shard.events.empty() && events.size() <= run_bytes; drop_first(shard)) {
        shard.events.front().encode(events);
        run.through = shard.events.front().place;
      }
      if (shard.events.empty()) run.through = std::max(shard.reached, shard.complete_after);
      run.after = std::max(run.after, std::min(shard.complete_after, run.through));
      run.follows_drop = shard.dropped > shard.sent();
      run.events = events;
      send(run);
    } while (!shard.events.empty());
    shard.is_hurried = false;
    shard.wait.reset();
    active_.erase(group);
  }
}

// --- Receiving

PendingEvents::Verdict PendingEvents::take(const EventRun& run) {
  Shard& shard = shards_[run.group];
  Verdict verdict{.new_after = shard.sent(), .has_gap = run.follows_drop && run.after > shard.sent()};
  if (!shard.mark || run.filter > shard.mark->filter) {
    // No events are expected from the time before the filter. But a restart may have lost the first events.
    const LogPlace begin_of_split_child = LogPlace::end_of(LogIndex(1));
    verdict.has_gap |= has_outlived_restart && run.after > std::max(shard.sent(), begin_of_split_child);
    shard.mark = {run.filter, shard.sent()};
  } else if (run.through > shard.sent()) {
    // A sender with an older filter has not gathered all events.
    verdict.has_gap |= run.after > shard.sent() || run.filter < shard.mark->filter;
  }
  shard.mark->through = std::max(shard.sent(), run.through);
  shard.has_had_events |= !run.events.empty();
  drop_sent(run.group, shard);
  return verdict;
}

void PendingEvents::drop_sent(GroupId group, Shard& shard) {
  while (!shard.events.empty() && shard.events.front().place <= shard.sent()) drop_first(shard);
  if (shard.wait && shard.wait->place <= shard.sent()) shard.wait.reset();
  if (shard.events.empty()) shard.is_hurried = false;
  if (shard.events.empty() && shard.reached <= shard.sent()) active_.erase(group);
  is_urgent_ |= sends_at_once(shard);
}

void PendingEvents::drop_first(Shard& shard) {
  bytes_ -= shard.events.front().event.bytes();
  shard.events.pop_front();
}

void PendingEvents::put_marks(std::string& out) const {
  Writer writer(out);
  for (const auto& [group, shard] : shards_) {
    if (!shard.mark) continue;
    writer.id(group);
    writer.u64(shard.mark->filter);
    shard.mark->through.encode(out);
  }
  writer.id(GroupId());
}

void PendingEvents::take_marks(Reader& in) {
  while (const auto group = in.id<GroupId>()) {
    const uint64_t filter = in.u64();
    const LogPlace through = LogPlace::decode(in);
    if (!in.ok()) return;
    Shard& shard = shards_[group];
    if (!shard.mark) shard.mark = Mark();
    shard.mark->filter = std::max(shard.mark->filter, filter);
    shard.mark->through = std::max(shard.mark->through, through);
    drop_sent(group, shard);
  }
}

void PendingEvents::forget_unless(const std::function<bool(GroupId)>& exists) {
  std::erase_if(shards_, [&](const auto& one) { return !active_.contains(one.first) && !exists(one.first); });
}

}  // namespace mneme::node
