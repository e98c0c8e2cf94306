#include "core/service/notify/tracking/change_feeds.h"

#include <algorithm>
#include <deque>

#include "core/service/elements.h"

namespace mneme::node {

namespace {

constexpr Duration kShortestPollPause = 10ms;
constexpr Duration kLongestPollPause = 200ms;
constexpr Duration kPausePerRemoteShard = 1ms;

std::optional<kv::ChangeList> changes_in(const replica::Request& read) {
  std::string_view reply = read.text;
  const auto bytes = read.succeeded() ? take_element(reply).value_or(Element{}).text : std::nullopt;
  return bytes ? kv::ChangeList::decode(*bytes) : std::nullopt;
}

}  // namespace

replica::Request ChangeFeeds::read_for(const shard::Shard& shard, LogIndex after) const {
  std::vector<std::string> words{"mneme.changes", std::to_string(after.value),
                                 std::to_string(shard.slots.ranges().front().begin), "databases"};
  return replica::Request(words);
}

// Drops all feeds after a reshard, because the feeds of retired shards would never be confirmed again.
void ChangeFeeds::follow_layout() {
  if (layout_ == map_.map().layout().number) return;
  layout_ = map_.map().layout().number;
  if (feeds_.empty()) return;
  feeds_.clear();
  listener_.lost();
}

Duration ChangeFeeds::poll() {
  follow_layout();
  const Instant begun = env_.clock.now();
  const std::shared_ptr<const shard::Map> map = map_.shared();
  std::vector<const shard::Shard*> shards;
  std::deque<replica::Request> reads;
  std::vector<replica::Request*> pending;
  int remote_shards = 0;
  for (const auto& [group, shard] : map->shards()) {
    if (shard.slots.empty()) continue;
    const LogIndex reported = feeds_[group].reported.value_or(LogIndex(INT64_MAX));
    shards.push_back(&shard);
    pending.push_back(&reads.emplace_back(read_for(shard, reported)));
    remote_shards += replicas_.find(group) == nullptr ? 1 : 0;
  }
  router_.execute(pending, {.reads = Router::Reads::kHere});
  if (map->layout().number != map_.map().layout().number) {
    follow_layout();
    return Duration(0);
  }

  for (size_t i = 0; i < shards.size(); ++i) {
    Feed& feed = feeds_[shards[i]->group()];
    const std::optional<kv::ChangeList> list = changes_in(reads[i]);
    // The list was too long for a reply, so begin anew.
    if (!list && reads[i].outcome == replica::Outcome::kDone) feed.reported.reset();
    // After a split, the shard's list does not cover all the slots that this map gives it.
    if (!list || list->slots != shards[i]->slots.size()) continue;
    take(feed, *list);
    feed.confirmed_at = begun;
  }
  return remote_shards == 0 ? kLongestPollPause
                            : std::clamp(remote_shards * kPausePerRemoteShard, kShortestPollPause, kLongestPollPause);
}

bool ChangeFeeds::catch_up_with(const std::set<GroupId>& groups) {
  const std::shared_ptr<const shard::Map> map = map_.shared();
  std::deque<replica::Request> reads;
  std::vector<replica::Request*> pending;
  std::vector<LogIndex> asked;
  for (const GroupId group : groups) {
    const auto feed = feeds_.find(group);
    if (feed == feeds_.end() || !feed->second.reported || map->shard(group) == nullptr) return false;
    pending.push_back(&reads.emplace_back(read_for(*map->shard(group), asked.emplace_back(*feed->second.reported))));
  }
  router_.execute(pending, {.reads = Router::Reads::kHere});
  if (map->layout().number != map_.map().layout().number) return false;
  for (size_t at = 0; const GroupId group : groups) {
    const std::optional<kv::ChangeList> list = changes_in(reads[at]);
    if (!list || list->slots != map->shard(group)->slots.size() || feeds_[group].reported < asked[at++]) return false;
    take(feeds_[group], *list);
  }
  return true;
}

std::set<GroupId> ChangeFeeds::shards_with_locks() const {
  std::set<GroupId> groups;
  for (const auto& [group, replica] : replicas_.all())
    if (replica->machine().store().commits.locks.count() > 0) groups.insert(group);
  return groups;
}

void ChangeFeeds::follow_replicas() {
  follow_layout();
  for (const auto& [group, replica] : replicas_.all()) {
    if (map_.map().staged_shards().contains(group) || map_.map().is_retired(group)) continue;
    // No poll has reached the child of a split yet.
    if (has_no_lag() && !replica->machine().shard().slots.empty() && !feeds_[group].reported)
      take(feeds_[group], replica->reads().changes_after(LogIndex(INT64_MAX)));
    const auto feed = feeds_.find(group);
    if (feed == feeds_.end() || !feed->second.reported || replica->machine().applied() <= *feed->second.reported)
      continue;
    take(feed->second, replica->reads().changes_after(*feed->second.reported));
  }
}

// `list` begins at or before the index that the feed has reported.
void ChangeFeeds::take(Feed& feed, const kv::ChangeList& list) {
  if (feed.reported && list.last <= *feed.reported) return;
  if (!feed.reported || !list.is_complete) {
    listener_.lost();
  } else {
    for (const kv::ChangeList::Change& change : list.changes)
      if (change.index > *feed.reported) listener_.changed(change);
  }
  feed.reported = list.last;
}

std::optional<Instant> ChangeFeeds::confirmed_at() const {
  if (feeds_.empty()) return std::nullopt;
  return std::ranges::min_element(feeds_, {}, [](const auto& one) { return one.second.confirmed_at; })
      ->second.confirmed_at;
}

}  // namespace mneme::node
