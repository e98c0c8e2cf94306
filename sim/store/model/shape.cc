#include "sim/store/model/shape.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/entries/internal.h"

namespace mneme::sim {

namespace {

std::string text_of(const shard::Configuration& configuration) {
  std::string out;
  for (const shard::Member& member : configuration)
    out += fmt::format("{}n{}.{}{}", out.empty() ? "" : " ", member.replica.node, member.replica.generation,
                       member.role == shard::Role::kVoter ? "" : fmt::format("/{}", static_cast<int>(member.role)));
  return out;
}

}  // namespace

shard::Configuration in_the_map(const raft::Configuration& configuration) {
  using enum shard::Role;
  shard::Configuration out;
  for (const ReplicaId id : configuration.members()) {
    const bool is_new = std::ranges::count(configuration.voters, id) != 0;
    const bool is_old = configuration.joint() ? std::ranges::count(configuration.outgoing, id) != 0 : is_new;
    out.push_back({{id.node(), id.generation()},
                   is_new   ? (is_old ? kVoter : kIncoming)
                   : is_old ? kOutgoing
                            : kLearner});
  }
  std::ranges::sort(out, {}, &shard::Member::replica);
  return out;
}

std::vector<std::vector<std::string_view>> commands_of(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kData) return {};
  std::vector<std::vector<std::string_view>> commands;
  auto reader = kv::BatchReader::open(*entry.payload);
  kv::CommandMeta meta;
  for (std::vector<std::string_view> args; reader && reader->next(meta, args);) commands.push_back(args);
  return commands;
}

std::optional<kv::ShardState> change_shard(kv::ShardState& state, const std::vector<std::string_view>& args) {
  const Epoch epoch(args.size() > 1 ? kv::decode_number(args[1]).value_or(0) : 0);
  if (args[0] == "mneme.raise" && state.begun() && state.epoch == epoch) state.epoch = epoch.next();
  if (args[0] == "mneme.begin" && !state.begun())
    if (const auto slots = kv::decode_slots(args[2]))
      state = {epoch, epoch, *slots, shard::SlotRules::parse(args.size() > 3 ? args[3] : "").value()};
  if (args[0] != "mneme.divide") return {};
  const auto request = kv::SplitRequest::decode(args[1]);
  if (!request || request->epoch != state.epoch) return {};
  shard::SlotSet kept = state.slots;
  const shard::SlotSet given = kept.split_at(request->at);
  if (kept.empty() || given.empty()) return {};  // a split that leaves one side without slots is refused
  state = {state.epoch.next(), state.epoch.next(), kept, state.rules};
  return kv::ShardState{state.epoch, state.epoch, given, state.rules};
}

std::vector<GroupId> KvShape::all_groups() const {
  std::vector<GroupId> ids;
  for (const auto& [id, group] : groups_) ids.push_back(id);
  return ids;
}

std::vector<GroupId> KvShape::groups() const {
  std::vector<GroupId> ids = all_groups();
  std::erase_if(ids, [this](GroupId id) { return map_.is_retired(id); });
  return ids;
}

const std::vector<raft::Configuration>& KvShape::configurations(GroupId group) const {
  static const std::vector<raft::Configuration> none;
  auto found = groups_.find(group);
  return found == groups_.end() ? none : found->second.live;
}

void KvShape::in_force(GroupId id, LogIndex index, const raft::Configuration& configuration) {
  Group& group = groups_[id];
  // The replica knows no configuration yet, or only an old one.
  if (configuration.voters.empty() || index < group.committed) return;
  for (size_t i = 0; i < group.live.size(); ++i)
    if (group.configured[i] == index && (index == group.committed || group.live[i] == configuration)) return;
  group.configured.push_back(index);
  group.live.push_back(configuration);
}

Violation KvShape::applied(GroupId id, const raft::Entry& entry) {
  Group& group = groups_[id];
  if (entry.index <= group.last) return {};
  if (entry.index != group.last.next())
    return fmt::format("group {} applies index {}, but no replica has applied the index after {}", id, entry.index,
                       group.last);
  group.last = entry.index;
  if (entry.kind == raft::EntryKind::kConfig) return configure(id, group, entry);
  if (entry.kind == raft::EntryKind::kData && !kv::BatchReader::open(*entry.payload))
    return fmt::format("index {} of group {} is not a batch", entry.index, id);
  const std::vector<Seal::Command> commands = commands_of(entry);
  if (group.seal.stops(commands)) return {};
  for (const auto& args : commands)
    if (auto wrong = args[0].starts_with("mneme.") ? execute(id, entry.index, args) : std::nullopt) return wrong;
  return {};
}

Violation KvShape::configure(GroupId id, Group& group, const raft::Entry& entry) {
  auto next = raft::decode_configuration(*entry.payload);
  if (!next) return fmt::format("index {} of group {} is not a configuration", entry.index, id);
  Since since = now(group);
  const std::vector<ReplicaId> after = next->members();
  for (ReplicaId member : after)
    if (group.removed.contains(member))
      return fmt::format("n{}'s replica of group {} with generation {} was removed, and is a member again at index {}",
                         member.node(), id, member.generation(), entry.index);
  for (ReplicaId member : since.configuration.members())
    if (std::ranges::count(after, member) == 0) group.removed.insert(member);
  since.index = entry.index;
  since.configuration = *next;
  if (since.state.begun()) since.state.epoch = since.state.epoch.next();
  group.history.push_back(since);
  group.committed = entry.index;
  const auto configured = std::exchange(group.configured, {entry.index});
  const auto live = std::exchange(group.live, {*next});
  for (size_t i = 0; i < live.size(); ++i) in_force(id, configured[i], live[i]);
  return {};
}

Violation KvShape::execute(GroupId id, LogIndex index, const std::vector<std::string_view>& args) {
  if (args[0] == "mneme.alter") return id == shard::kMetaGroup ? change_map(args[1]) : std::nullopt;
  Since since = now(groups_[id]);
  since.index = index;
  Group& group = groups_[id];
  const uint64_t sealed_by = group.seal.attempt;
  group.seal.apply(args, since.state.begun());
  group.is_settled |= args[0] == "mneme.settle" && group.seal.admits(args);
  if (sealed_by != 0 && group.seal.attempt == 0) {
    if (map_.layout().is_under_way(sealed_by))
      return fmt::format("group {} is unsealed at index {}, while reshard {} is under way", id, index, sealed_by);
    return check_seals();
  }
  const std::optional<kv::ShardState> split_off = change_shard(since.state, args);
  if (args[0] == "mneme.begin" && !since.state.begun())
    return fmt::format("group {} begins with no slots at index {}", id, index);
  if (since.state == now(groups_[id]).state) return {};
  groups_[id].history.push_back(since);
  if (!split_off) return check_slots();
  const kv::SplitRequest request = *kv::SplitRequest::decode(args[1]);
  const auto configuration = raft::decode_configuration(request.configuration);
  if (!configuration) return fmt::format("the split of group {} has no configuration for its child", id);
  if (groups_[request.child].last)
    return fmt::format("group {} is split off group {}, but existed before", request.child, id);
  const Since child{LogIndex(1), *split_off, *configuration};
  splits_[{id, index}] = splits_[{request.child, child.index}] = {id, index.prev()};
  groups_[request.child] = {child.index, {child}, {}, child.index, {child.index}, {*configuration}};
  return check_slots();
}

Violation KvShape::check_slots() {
  std::map<uint64_t, std::pair<shard::SlotSet, size_t>> by_layout;
  uint32_t begun = 0;
  for (const auto& [id, group] : groups_) {
    const kv::ShardState state = now(group).state;
    auto& [all, slots] = by_layout[shard::layout_of(state.epoch)];
    all.add(state.slots);
    slots += state.slots.size();
    begun += id >= shard::kFirstDataGroup && id.value < shard::kFirstDataGroup.value + founding_ && state.begun();
    if (all.size() != slots)
      return fmt::format("group {} has slots that another group has, too: {}", id, state.slots.text());
  }
  whole_ = whole_ || begun == founding_;
  const size_t slots = by_layout[map_.layout().number].second;
  if (whole_ && slots != kSlots) return fmt::format("of {} slots, {} have no group any more", kSlots, kSlots - slots);
  return check_seals();
}

Violation KvShape::check_seals() const {
  for (const auto& [id, group] : groups_) {
    if (group.history.empty() || group.seal.attempt != 0) continue;
    const kv::ShardState& state = group.history.back().state;
    if (!state.slots.empty() && shard::layout_of(state.epoch) != map_.layout().number)
      return fmt::format("group {} of layout {} has no seal, while the map has layout {}", id,
                         shard::layout_of(state.epoch), map_.layout().number);
  }
  return {};
}

Violation KvShape::check_commit(const shard::Map& before) const {
  const uint64_t attempt = map_.layout().number;
  for (const auto& [id, shard] : before.shards())
    if (id != shard::kMetaGroup && (!groups_.contains(id) || groups_.at(id).seal.attempt != attempt))
      return fmt::format("the map commits reshard {}, which has not sealed group {}", attempt, id);
  for (const auto& [id, shard] : map_.shards())
    if (id != shard::kMetaGroup && (!groups_.contains(id) || !groups_.at(id).is_settled))
      return fmt::format("the map commits reshard {}, which has not settled group {}", attempt, id);
  return {};
}

Violation KvShape::check_shard(const shard::Shard& shard) const {
  const uint64_t id = shard.group().value;
  const Epoch first = shard::first_epoch_of(shard::layout_of(shard.epoch()));
  const Since* since = nullptr;
  if (const auto found = groups_.find(shard.group()); found != groups_.end())
    for (const Since& each : found->second.history) since = each.state.epoch == shard.epoch() ? &each : since;
  if (!since) {
    if (shard.epoch() == first) return {};  // founded, but its log has not begun yet
    return fmt::format("the map has shard {} at epoch {}, which its log has not", id, shard.epoch());
  }
  if (since->state.slots != shard.slots)
    return fmt::format("the map gives shard {} the slots {} at epoch {}, its log {}", id, shard.slots.text(),
                       shard.epoch(), since->state.slots.text());
  const shard::Configuration members = in_the_map(since->configuration);
  if (shard.epoch() != first && members != shard.configuration())
    return fmt::format("the map says that shard {} consists of {} at epoch {}, its log {}", id,
                       text_of(shard.configuration()), shard.epoch(), text_of(members));
  return {};
}

Violation KvShape::change_map(std::string_view bytes) {
  auto command = shard::decode_command(bytes);
  if (!command) return {};  // the nodes refuse it, too
  const shard::Map before = map_;
  (void)map_.apply(*command);
  if (map_.version() < before.version() || !map_.next_ids().may_follow(before.next_ids()))
    return fmt::format("a counter of the map fell with version {}", map_.version());
  if (map_.version() == before.version()) return {};
  if (auto wrong = map_.check()) return fmt::format("the map: {}", *wrong);
  if (map_.layout().number != before.layout().number)
    if (auto wrong = check_commit(before)) return wrong;
  for (const auto& [group, shard] : map_.shards()) {
    if (auto wrong = check_shard(shard)) return wrong;
    const shard::Shard* old = before.shard(group);
    if (old && shard.epoch() < old->epoch())
      return fmt::format("the map's epoch of shard {} fell from {} to {}", group, old->epoch(), shard.epoch());
    if (!old || !shard.operation) continue;
    const shard::Operation& operation = *shard.operation;
    const bool is_new = operation.id != old->last_operation();
    if (is_new && old->pending())
      return fmt::format("operation {} on shard {} was begun before operation {} had ended", operation.id, group,
                         old->last_operation());
    if (const shard::Node* target = map_.node(operation.target.node);
        is_new && target && target->state != shard::NodeState::kUp)
      return fmt::format("operation {} on shard {} ({}) was begun while n{} was {}", operation.id, group,
                         text_of(operation.action), target->id, name_of(target->state));
  }
  return late_.changed(map_, *command);
}

Violation KvShape::shown(NodeId node, GroupId id, LogIndex applied, const kv::ShardState& state) const {
  auto group = groups_.find(id);
  kv::ShardState expected;
  if (group != groups_.end())
    for (const Since& since : group->second.history)
      if (since.index <= applied) expected = since.state;
  if (state == expected) return {};
  return fmt::format(
      "n{} at index {} of group {} has the slots {} at epoch {} (since {}), its log gives {} at epoch {} "
      "(since {})",
      node, applied, id, state.slots.text(), state.epoch, state.slots_epoch, expected.slots.text(), expected.epoch,
      expected.slots_epoch);
}

}  // namespace mneme::sim
