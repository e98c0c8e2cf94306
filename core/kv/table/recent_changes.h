// The keys that the last entries of a shard have changed, for nodes whose clients cache (notify/tracking).
//
// This is not replicated state. A replica records only while a node asks: the first call of after() turns recording on,
// and recording ends when a change must be dropped that no node has asked for.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/table/entry_clock.h"
#include "core/store/ids.h"

namespace mneme::kv {

// The changes of the entries between two indexes. Encoded, little-endian: last u64, slots u32, is complete u8; then for
// each change: index u64, writer u64, scope u8, the key with a u32 length. The scope is 1 for all keys, 0 for a key
// in some database, and 2 plus the database if the reader has asked for that.
struct ChangeList {
  struct Change {
    LogIndex index;
    uint64_t writer = 0;                   // CommandMeta::writer() of the unit
    std::optional<std::string> key;        // Unset if a whole database was replaced.
    std::optional<uint8_t> database = {};  // Unset if not known.
  };

  LogIndex last;
  uint32_t slots = 0;        // The number of slots that the shard has at `last`.
  bool is_complete = false;  // If false, `changes` is empty, and any key may have changed.
  std::vector<Change> changes;

  [[nodiscard]] std::string encode(bool with_databases = false) const;
  static std::optional<ChangeList> decode(std::string_view bytes);
};

class RecentChanges {
 public:
  static constexpr int64_t kKeptMs = 5000;  // Measured in log time.

  bool is_on() const { return complete_after_.has_value(); }
  // Records a committed write of the current entry. Does nothing unless is_on(), and may turn recording off.
  // `has_expired` means that the key or a field expired before the write, so even the writer must be told.
  void add(const EntryClock& clock, std::optional<std::string_view> key, size_t max_bytes,
           std::optional<uint8_t> database = {}, bool has_expired = false);
  // The changes of the entries after `index`, up to the last one that has ended. Leaves `slots` to the caller.
  ChangeList after(LogIndex index, const EntryClock& clock);
  size_t bytes() const { return bytes_; }

  uint64_t writer = 0;  // CommandMeta::writer() of the running unit.

 private:
  struct Kept {
    ChangeList::Change change;
    int64_t at_ms = 0;

    size_t bytes() const { return sizeof(Kept) + (change.key ? change.key->size() : 0); }
  };

  std::optional<LogIndex> complete_after_;  // `kept_` has all changes of later entries. Unset while recording is off.
  LogIndex asked_up_to_;
  // Oldest first. Optional, because an empty deque would take memory in each of many shards.
  std::optional<std::deque<Kept>> kept_;
  size_t bytes_ = 0;
};

}  // namespace mneme::kv
