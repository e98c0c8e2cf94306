// Sends keys and scripts to the staged shards of a reshard (core/kv/upkeep/reshard.h), in batches.
//
//   TRY(writer.open(progress));
//   TRY(writer.put(clock, key));   // or erase(), add_script()
//   if (writer.is_full()) TRY(writer.flush());
//
// A batch is sent again only if it was certainly not executed, so no command can arrive after a later one. After any
// other failure the attempt must end. The errors are kUnavailable, with a message for operators, and those of
// ValueReader.
#pragma once

#include <map>
#include <memory>

#include "core/kv/state/spaces.h"
#include "core/kv/state/value.h"
#include "core/kv/table/changed_keys.h"
#include "core/service/local_node.h"
#include "core/service/transactions/shard_calls.h"
#include "core/storage/version.h"

namespace mneme::node {

// The log time of an old shard at one moment.
struct SourceClock {
  Instant at;
  int64_t log_time_ms = 0;
  int64_t wall_minus_log_ms = 0;
};

// A key of an old shard. The last three fields are used only if its value is large.
struct CopiedKey {
  uint8_t database = 0;
  std::string_view name;
  kv::Value value;
  const storage::Layers* layers = nullptr;
  kv::Space space = 0;
  uint16_t slot = 0;
};

class StagedWriter {
 public:
  // `map` has the staged shards. The references outlive this object.
  StagedWriter(const LocalNode& local, ShardCalls& calls, const shard::Map& map);

  // Waits until all staged shards answer, and reads their clocks. Calls `progress` now and then. Suspends.
  Result<void> open(const std::function<void()>& progress);
  // Replaces the key. Suspends only if the value is large. Returns the bytes that it takes.
  Result<size_t> put(const SourceClock& clock, const CopiedKey& key);
  // Changes a large value that was put earlier. Suspends if the edit is long.
  Result<void> edit(const SourceClock& clock, const kv::ChangedKeys::Name& key, const kv::ValueEdit& edit);
  // The keys that edit() has found missing, as of the last flush(). They must be put again.
  kv::ChangedKeys::Names take_missing() { return std::exchange(missing_, {}); }
  void erase(uint8_t database, std::string_view name);
  void add_script(std::string_view name, std::string_view source, bool is_loaded);  // to all shards
  bool is_full() const { return bytes_ >= local_.env.tuning.copied_bytes; }
  Result<void> flush();  // suspends

 private:
  // The log time of a staged shard, which it has stamped between two moments.
  struct TargetClock {
    Instant asked;
    Instant answered;
    int64_t log_time_ms = 0;
    int64_t wall_minus_log_ms = 0;
  };

  static int64_t shift_ms(const SourceClock& source, const TargetClock& target);
  Result<void> read_clock(GroupId group);
  GroupId target_of(std::string_view name) const;
  void add(GroupId group, uint8_t database, std::vector<std::string> words);
  std::vector<std::string> head_of_part(const char* part, std::string_view name, kv::Kind kind,
                                        int64_t expire_at_ms) const;
  Result<void> send(GroupId group, std::deque<replica::Request>& requests, Instant deadline);
  Instant deadline() const;

  const LocalNode& local_;
  ShardCalls& calls_;
  const std::string attempt_;
  const shard::SlotRules rules_;
  std::map<uint16_t, GroupId> by_first_slot_;
  std::map<GroupId, TargetClock> clocks_;
  ShardBatches batches_;
  size_t bytes_ = 0;  // The encoded size of `batches_`.
  kv::ChangedKeys::Names missing_;
};

}  // namespace mneme::node
