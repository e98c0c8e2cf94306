// Encodes and applies the difference between two versions of the shard map.
#include <fmt/format.h>

#include "core/shard/codec.h"
#include "core/shard/map.h"
#include "core/store/limits.h"

namespace mneme::shard {

namespace {

constexpr std::string_view kMapChangeName = "a change of the shard map";

template <class Id, class Value>
std::vector<const Value*> changes(const Table<Id, Value>& before, const Table<Id, Value>& after) {
  std::vector<const Value*> changed;
  after.for_changes_since(before, [&](Id, const Value& value) { changed.push_back(&value); });
  return changed;
}

template <class Value>
void put_list(Encoder& c, const std::vector<const Value*>& values) {
  c.number(static_cast<uint32_t>(values.size()));
  for (const Value* value : values) fields(c, *value);
}

}  // namespace

void Map::encode_change_since(const Map& before, std::string& out) const {
  Encoder c(out);
  const bool has_users = users_->revision != before.users_->revision;
  put_format(c, has_users);
  c.id(before.cluster_);
  c.number(before.version_);
  c.number(cluster_version_);
  c.number(replication_factor_);
  c.number(factor_before_recovery_);
  c.number(version_);
  fields(c, next_ids_);
  put_list(c, changes(before.nodes_, nodes_));
  put_list(c, changes(before.shards_, shards_));
  if (has_users) put_users(c, *users_);
  if (layout_.number != before.layout_.number) c.rules(rules_);
}

Result<Map> Map::with_change(std::string_view bytes) const {
  if (bytes.size() > limits::kMaxMapBytes)
    return fail(ErrorCode::kTooLarge, fmt::format("{} has {} bytes", kMapChangeName, bytes.size()));
  Decoder c(bytes);
  Map map = *this;
  const uint8_t format = map.take_format(c);
  if (c.ok() && format != kMapVersion && format != kMapVersionWithUsers)
    return fail(ErrorCode::kUnsupported, fmt::format("{} has version {}; this build reads versions up to {}",
                                                     kMapChangeName, format, kMapVersionWithUsers));
  ClusterId cluster;
  uint64_t from = 0;
  c.id(cluster);
  c.number(from);
  if (c.ok() && (!cluster_ || cluster != cluster_ || from != version_))
    return fail(ErrorCode::kRefused, fmt::format("{} is one of version {} of cluster {:016x}; here is version {} of "
                                                 "{:016x}",
                                                 kMapChangeName, from, cluster.value, version_, cluster_.value));
  c.number(map.cluster_version_);
  c.number(map.replication_factor_);
  c.number(map.factor_before_recovery_);
  c.number(map.version_);
  fields(c, map.next_ids_);
  if (c.ok() && (map.version_ <= version_ || !map.next_ids_.may_follow(next_ids_)))
    c.refuse(ErrorCode::kCorrupt, "it leads to an older version");

  const bool has_new_layout = c.ok() && map.layout_.number != layout_.number;
  if (has_new_layout) map.keep_only_meta_group();
  bool nodes = false;
  bool removes = false;
  list_of_nodes(c, [&](NodeId id, Node node) {
    nodes = true;
    removes |= node.state == NodeState::kRemoved;
    map.nodes_.set(id, std::move(node));
  });
  std::vector<GroupId> changed;
  list_of_shards(c, [&](GroupId group, Shard shard) {
    changed.push_back(group);
    map.shards_.set(group, std::move(shard));
  });
  if (format == kMapVersionWithUsers) map.users_ = Shared(take_users(c, *users_));
  if (has_new_layout) {
    map.rules_ = {};
    c.rules(map.rules_);
  }
  TRY(c.finish(kMapChangeName));

  auto corrupt = [](std::string_view why) {
    return fail(ErrorCode::kCorrupt, fmt::format("{}: {}", kMapChangeName, why));
  };
  if (has_new_layout)
    for (GroupId group : changed) map.give_slots(map.shards_.at(group).slots, group);
  else
    TRY(map.take_slots(shards_, changed));
  if (map.layout_ != layout_ || map.layout_.staged)
    if (auto wrong = map.check_layout()) return corrupt(*wrong);
  if (map.layout_ != layout_) map.stage_shards();
  if (nodes || map.replication_factor_ != replication_factor_ || map.factor_before_recovery_ != factor_before_recovery_)
    if (auto wrong = map.check_nodes()) return corrupt(*wrong);
  for (GroupId group : changed) {
    const Shard& shard = map.shards_.at(group);
    if (auto wrong = map.check_shard(group, shard)) return corrupt(*wrong);
    if (!shard.operation) continue;
    if (auto wrong = map.check_operation(shard, *shard.operation)) return corrupt(*wrong);
  }
  // Unchanged shards may refer to the removed node too, so check the whole map.
  if (removes || has_new_layout)
    if (auto wrong = map.check()) return corrupt(*wrong);
  return map;
}

// Updates owners_ after the shards `changed` were replaced. kCorrupt if their slots together are not those of before.
Result<void> Map::take_slots(const Table<GroupId, Shard>& before, const std::vector<GroupId>& changed) {
  std::vector<GroupId> moved;
  for (GroupId group : changed) {
    const Shard* old = before.find(group);
    if (!old || old->slots != shards_.at(group).slots) moved.push_back(group);
  }
  if (moved.empty()) return {};
  size_t given = 0;
  size_t taken = 0;
  for (GroupId group : moved) {
    const Shard* old = before.find(group);
    if (!old) continue;
    given += old->slots.size();
    give_slots(old->slots, GroupId());
  }
  for (GroupId group : moved) {
    const SlotSet& slots = shards_.at(group).slots;
    taken += slots.size();
    for (SlotRange range : slots.ranges())
      for (uint16_t slot = range.begin; slot < range.end; ++slot)
        if ((*owners_)[slot])
          return fail(ErrorCode::kCorrupt, fmt::format("{}: slot {} has two owners", kMapChangeName, slot));
    give_slots(slots, group);
  }
  if (given == taken) return {};
  return fail(ErrorCode::kCorrupt, fmt::format("{}: {} slots become {}", kMapChangeName, given, taken));
}

}  // namespace mneme::shard
