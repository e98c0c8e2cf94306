#include "sim/store/drills/commit_shards.h"

namespace mneme::sim {

CommitShards::CommitShards(ToolMachine& machine, const Tuning& tuning) : machine_(machine) {
  const uint64_t count = machine.draw(2, 3);
  for (uint64_t nth = 0; nth < count; ++nth) {
    const shard::SlotRange slots{static_cast<uint16_t>(kSlots * nth / count),
                                 static_cast<uint16_t>(kSlots * (nth + 1) / count)};
    add({tuning, {Epoch(1), Epoch(1), shard::SlotSet(slots)}}, 1000 * static_cast<int64_t>(machine.draw(0, 100'000)));
  }
}

void CommitShards::add(MemoryShard memory, int64_t log_ahead_ms) {
  const GroupId group(shards_.size() + 1);
  memory.log_ahead_ms = log_ahead_ms;
  owners_.by_first_slot[memory.machine().shard().slots.nth(0)] = group;
  shards_.emplace(group, Shard{std::move(memory)});
}

Result<void> CommitShards::apply(GroupId group, std::deque<replica::Request>& requests) {
  Shard& shard = shards_.at(group);
  if (machine_.draw(0, 3) == 0) TRY(poll_feed(shard));
  const kv::StateMachine& state = shard.memory.machine();
  const kv::CommitState& commits = state.table().commits;
  const auto locked = commits.locks.all();
  std::vector<replica::Request*> batch(requests.size());
  std::ranges::transform(requests, batch.begin(), [](replica::Request& request) { return &request; });
  raft::Entry entry;
  entry.kind = raft::EntryKind::kData;
  entry.payload = std::make_shared<const std::string>(shard.memory.apply(batch, wall_ms()));
  entry.index = state.applied();
  if (machine_.world().trace().recording())
    machine_.tell(fmt::format("group {} applies {} at index {}: round {}, {} locks, {} commit records", group,
                              requests[0].words[0], entry.index, commits.round(), commits.locks.all().size(),
                              commits.records().size()));
  machine_.world().trace().fold_decision(state.digest());
  const kv::Table& table = state.table();
  for (const auto& [key, lock] : locked)
    for (const auto& keyspace : table.contents.keys.all()) {
      const kv::Record* record =
          keyspace.slots ? table.contents.keys.record_of(kv::HashedKey(key, keyspace.space, table.slot_rules))
                         : nullptr;
      if (kv::is_key(record) && record->version() == table.clock.version()) shard.unreported.insert(key);
    }
  const Violation wrong = spec_.applied(group, entry, {commits, state.shard(), state.table().log_time_ms()});
  return demand(!wrong, "{}", wrong.value_or(""));
}

Result<void> CommitShards::poll_feed(Shard& shard) {
  kv::Table& table = shard.memory.machine().table();
  const kv::ChangeList list =
      kv::ChangeList::decode(table.recent_changes.after(shard.reported, table.clock).encode()).value();
  for (const std::string& key : std::exchange(shard.unreported, {}))
    TRY(demand(
        !list.is_complete || std::ranges::count(list.changes, std::optional(key), &kv::ChangeList::Change::key) > 0,
        "the changed keys after index {} lack {}", shard.reported, key));
  shard.reported = list.last;
  return {};
}

Result<void> CommitShards::split_at(std::string_view key) {
  const uint16_t slot = shard::SlotRules().slot_of(key);
  if (owners_.by_first_slot.contains(slot)) return {};
  MemoryShard& parent = shards_.at(owners_(key)).memory;
  std::deque<replica::Request> split;
  split.emplace_back(kv::split_command({parent.machine().shard().epoch, slot, GroupId(shards_.size() + 1)}));
  TRY(apply(owners_(key), split));
  add(MemoryShard(parent.take_child()), parent.log_ahead_ms);
  return {};
}

Result<void> CommitShards::restart(GroupId group) {
  kv::CommitState& commits = shards_.at(group).memory.machine().table().commits;
  kv::CommitState stored;
  TRY(demand(stored.decode(commits.encoded()) && stored.digest() == commits.digest(),
             "group {} has other locks or commit records after a restart", group));
  commits = std::move(stored);
  return {};
}

}  // namespace mneme::sim
