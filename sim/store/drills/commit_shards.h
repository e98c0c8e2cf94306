// The shards of the drill of two-phase commit. Each has another log time. After each entry, the shard must follow
// CommitSpec, and its feed for caching clients must have all changed keys or say that it is incomplete.
//
// No function suspends. kCorrupt is a violation.
#pragma once

#include "core/kv/table/table.h"
#include "core/service/transactions/unlocking.h"
#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/cluster/memory_shard.h"
#include "sim/store/oracles/commit_spec.h"

namespace mneme::sim {

class CommitShards {
 public:
  struct Owners {
    GroupId operator()(std::string_view key) const {
      return std::prev(by_first_slot.upper_bound(shard::SlotRules().slot_of(key)))->second;
    }
    std::map<uint16_t, GroupId> by_first_slot;
  };

  CommitShards(ToolMachine& machine, const Tuning& tuning);

  Result<void> apply(GroupId group, std::deque<replica::Request>& requests);
  void read(GroupId group, replica::Request& request) { shards_.at(group).memory.read(request, wall_ms()); }
  // Gives the slots from that of the key on to a new shard, unless a shard begins there.
  Result<void> split_at(std::string_view key);
  // Replaces the locks and commit records by what a checkpoint stores of them.
  Result<void> restart(GroupId group);
  void expect_in_feed(const std::string& key) { shards_.at(owners_(key)).unreported.insert(key); }

  GroupId any() const { return GroupId(machine_.draw(1, shards_.size())); }
  const Owners& owners() const { return owners_; }
  const kv::CommitState& commits_of(GroupId group) { return shards_.at(group).memory.machine().table().commits; }
  const CommitSpec& spec() const { return spec_; }

 private:
  struct Shard {
    MemoryShard memory;
    LogIndex reported;                 // The index up to which the feed has reported changes.
    std::set<std::string> unreported;  // keys that were changed since then
  };

  int64_t wall_ms() const { return kEpochMs + machine_.world().now() / kMillisecond; }
  void add(MemoryShard memory, int64_t log_ahead_ms);
  static Result<void> poll_feed(Shard& shard);

  ToolMachine& machine_;
  std::map<GroupId, Shard> shards_;
  Owners owners_;
  CommitSpec spec_;
};

}  // namespace mneme::sim
