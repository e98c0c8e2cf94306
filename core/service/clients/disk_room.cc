#include "core/service/clients/disk_room.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/table/table.h"

namespace mneme::node {

namespace {
// A key is stored in its entry and in both indexes. For a deletion, the log and the flush together take about as much.
constexpr uint64_t kCopiesOfKey = 3;
}  // namespace

uint64_t DiskRoom::working_bytes() const { return 2 * config_.segment_bytes + flush_bytes() + merge_bytes(); }

// Estimates the bytes of the next flush. A flush also writes indexes of the keys and tombstones, which the memtables
// lack. The change of the table's size includes those indexes. But it also includes deleted values, and for a split
// child without a checkpoint it is the whole table, so it is clamped.
uint64_t DiskRoom::flush_bytes() const {
  uint64_t bytes = 0;
  for (const auto& [group, replica] : replicas_.all()) {
    const kv::Table& table = replica->machine().table();
    const uint64_t live = table.totals().entry_bytes;
    const uint64_t saved = table.summary() ? table.summary()->entry_bytes : 0;
    const uint64_t in_memory = table.contents.runs.unflushed_bytes();
    bytes += std::clamp(std::max(live, saved) - std::min(live, saved), in_memory, kCopiesOfKey * in_memory);
  }
  return bytes;
}

// The merge may follow a flush, and then has that file among its inputs.
uint64_t DiskRoom::merge_bytes() const {
  const uint64_t max_bytes = storage::kFilesOfRoom * env_.tuning.file_bytes;
  const uint64_t in_files = storage_.files.counts().bytes;
  return in_files >= max_bytes ? max_bytes : std::min(in_files + flush_bytes(), max_bytes);
}

uint64_t DiskRoom::left_bytes() const { return std::min(env_.disk.free_bytes(), UINT64_MAX / 2) + reserve_.bytes(); }

uint64_t DiskRoom::needed_bytes() const {
  const uint64_t bytes = working_bytes() + reserve_.margin_bytes();
  return bytes - std::min(bytes, reserve_.bytes());
}

bool DiskRoom::is_merging() const {
  return std::ranges::any_of(replicas_.all(), [](const auto& one) { return one.second->checkpointer().is_merging(); });
}

// Between two merges, some deletions continue however little room is left, because only deletions can make more room.
bool DiskRoom::holds_deletions() const {
  const uint64_t left = left_bytes();
  uint64_t pending = 0;
  for (const auto& [group, replica] : replicas_.all())
    pending += kCopiesOfKey * replica->machine().table().contents.runs.unflushed_bytes();
  // The log may begin a segment during the merge.
  return left < merge_bytes() + config_.segment_bytes + pending && (pending > left / 4 || is_merging());
}

void DiskRoom::review(bool is_full) {
  reserve_.want(working_bytes());
  storage_.is_short_of_space = is_full;
  // The tombstones of short keys can fill the reserve before they make enough garbage for a merge.
  if (is_full && left_bytes() < merge_bytes() && !is_merging())
    for (const auto& [group, replica] : replicas_.all())
      if (replica->machine().table().files()->runs.size() > 1) replica->checkpointer().merge_all_runs();
  if (!is_full && full_.clear())
    env::log(env_.trace, env::Level::kNotice, "storage", "the disk has room for writes again");
  if (!is_full || !full_.raise(env_.clock.now())) return;
  env::log(env_.trace, env::Level::kWarn, "storage",
           "disk full: {} KiB are free, and the log and compaction need {} KiB; shards that need this node for a "
           "majority refuse all writes except deletions",
           env_.disk.free_bytes() / limits::kKiB, needed_bytes() / limits::kKiB);
}

}  // namespace mneme::node
