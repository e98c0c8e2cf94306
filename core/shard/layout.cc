// Map::apply for the commands of a reshard, and the staged shards that follow from them.
#include "core/shard/layout.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/shard/founding.h"
#include "core/shard/map.h"
#include "core/store/limits.h"

namespace mneme::shard {

std::unexpected<Error> Map::refuse_during_reshard() {
  return fail(ErrorCode::kRefused, "a reshard is under way; wait for its end, or run `mneme cluster reshard --abort`");
}

Result<void> Map::check_plan(const ReshardPlan& plan) const {
  if (plan.shards < 1 || plan.shards > kSlots)
    return fail(ErrorCode::kInvalid, fmt::format("a cluster has 1 to {} shards, not {}", kSlots, plan.shards));
  if (plan.max_pause_ms < 1 || plan.max_pause_ms > kLongestPauseMs)
    return fail(ErrorCode::kInvalid, fmt::format("the longest pause must be from 1 to {} ms", kLongestPauseMs));
  const auto is_up = [this](NodeId id) { return node(id) != nullptr && node(id)->state == NodeState::kUp; };
  bool fits = node(plan.driver) != nullptr && plan.nodes.size() >= replication_factor_ &&
              std::ranges::all_of(plan.nodes, is_up) &&
              std::ranges::adjacent_find(plan.nodes, std::greater_equal()) == plan.nodes.end() &&
              plan.sources.size() + 1 == shards_.size();
  auto source = plan.sources.begin();
  for (const auto& [group, shard] : shards_) {
    if (const Operation* pending = shard.pending(); pending != nullptr && pending->action.kind != ActionKind::kTransfer)
      return fail(ErrorCode::kRefused, fmt::format("operation {} on shard {} ({}) has not ended; try again when it has",
                                                   pending->id.value, group.value, text_of(pending->action)));
    if (group == kMetaGroup || !fits) continue;
    fits = source->group == group && member_on(shard.configuration(), source->node) != nullptr;
    ++source;
  }
  if (!fits) return fail(ErrorCode::kRefused, "the nodes or shards have changed in the meantime; try again");
  return {};
}

// A repetition is refused, so that an attempt never gets two drivers.
Result<Answer> Map::on(const BeginReshard& command) {
  if (!rules().resharding)
    return fail(ErrorCode::kRefused, fmt::format("a reshard needs cluster version {}; upgrade all nodes",
                                                 first_version_with(&Rules::resharding)));
  if (layout_.staged) return refuse_during_reshard();
  if (command.attempts != layout_.attempts)
    return fail(ErrorCode::kRefused, "another reshard has ended in the meantime; try again");
  TRY(check_plan(command.plan));
  StagedLayout staged{command.plan, next_ids_.group, replication_factor_};
  std::vector<Founder> nodes;
  nodes.reserve(command.plan.nodes.size());
  for (const NodeId id : command.plan.nodes) nodes.push_back({.id = id, .rack = node(id)->rack});
  staged.plan.nodes = across_racks(nodes);
  next_ids_.group = GroupId(next_ids_.group.value + command.plan.shards);
  layout_.staged = std::move(staged);
  ++layout_.attempts;
  stage_shards();
  ++version_;
  return Answer{.group = layout_.staged->first_group};
}

Result<Answer> Map::on(const EndReshard& command) {
  if (command.attempt == layout_.attempts && !layout_.staged && command.end == layout_.last_end) return Answer{};
  if (!layout_.is_under_way(command.attempt))
    return fail(ErrorCode::kRefused, fmt::format("reshard {} is not under way", command.attempt));
  if (command.end.reason.size() > kMaxReasonBytes) return fail(ErrorCode::kTooLarge, "the reason is too long");
  if (command.end.outcome == ReshardOutcome::kCommitted) {
    keep_only_meta_group();
    for (const auto& [group, shard] : staged_) {
      shards_.set(group, shard);
      give_slots(shard.slots, group);
    }
    rules_ = layout_.staged->plan.rules;
    layout_.number = command.attempt;
  }
  layout_.staged.reset();
  layout_.last_end = command.end;
  stage_shards();
  ++version_;
  return Answer{};
}

void Map::keep_only_meta_group() {
  Shard meta = shards_.at(kMetaGroup);
  shards_ = {};
  shards_.set(kMetaGroup, std::move(meta));
  give_slots(SlotSet::all(), GroupId());
}

void Map::stage_shards() {
  staged_ = {};
  if (!layout_.staged) return;
  const auto& [plan, first_group, copies] = *layout_.staged;
  const FirstShards first{plan.nodes, copies, plan.shards, first_epoch_of(layout_.attempts)};
  for (uint32_t nth = 0; nth < plan.shards; ++nth)
    staged_.set(GroupId(first_group.value + nth), first.make(nth + 1, GroupId(first_group.value + nth)));
}

std::optional<std::string> Map::check_layout() const {
  if (layout_.attempts > UINT32_MAX || layout_.number + (layout_.staged ? 1 : 0) > layout_.attempts ||
      layout_.number > layout_.attempts)
    return fmt::format("layout {} is not of an attempt that has ended", layout_.number);
  if (!layout_.staged) return {};
  const auto& [plan, first_group, copies] = *layout_.staged;
  const auto is_member = [this](NodeId id) { return node(id) != nullptr && node(id)->state != NodeState::kRemoved; };
  const bool has_new_ids =
      std::ranges::all_of(shards_, [&](const auto& one) { return one.first < layout_.staged->first_group; });
  if (plan.shards < 1 || plan.shards > kSlots || !has_new_ids || first_group > next_ids_.group ||
      next_ids_.group.value - first_group.value != plan.shards)
    return "the staged shards have no ids of their own";
  if (copies < 1 || copies >= limits::kMaxReplicas || copies > plan.nodes.size() ||
      std::set(plan.nodes.begin(), plan.nodes.end()).size() != plan.nodes.size() ||
      !std::ranges::all_of(plan.nodes, is_member))
    return "the staged shards lack nodes";
  return {};
}

bool Map::is_retired(GroupId group) const {
  if (group < kFirstDataGroup || group >= next_ids_.group || live_or_staged(group) != nullptr) return false;
  return std::ranges::none_of(shards_, [group](const auto& one) {
    return one.second.pending() != nullptr && one.second.pending()->child == group;
  });
}

}  // namespace mneme::shard
