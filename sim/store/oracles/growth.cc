#include "sim/store/oracles/growth.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/limits.h"

namespace mneme::sim {

namespace {
// The most that is applied while a checkpoint is written, or by a node that catches up before a checkpoint begins.
// With large values it is more: what clients write in ten seconds.
constexpr uint64_t kWhileWritten = 128 * limits::kKiB;
// Spans in the log when a checkpoint frees it: one was applied before the checkpoint began, one while it was written,
// and one before an earlier checkpoint that failed because the disk was full.
constexpr uint64_t kSpans = 3;
// An entry counts as its payload and 64 bytes. In the log it takes up to this many times as much, because a small entry
// that is alone in a frame takes a whole sector.
constexpr uint64_t kLogOverhead = 5;
constexpr uint64_t kLeastEntryBytes = 64;
// How many of the values that are 100 times larger may come together.
constexpr uint64_t kLargestTogether = 4;
// BUGGIFY begins a new segment before the old one is full, at most once in this many frames.
constexpr uint64_t kEarlySegments = 16;
}  // namespace

KvGrowth::KvGrowth(const Options& o, uint64_t largest_planned)
    : keep_entries_(static_cast<uint64_t>(o[KvOption::keep_entries])) {
  const uint64_t segment = static_cast<uint64_t>(o[KvOption::segment]) * limits::kKiB;
  const uint64_t largest = std::max(
      largest_planned, static_cast<uint64_t>(o[KvOption::value_bytes]) * (o[KvOption::large_values] > 0 ? 100 : 1));
  const auto in_ten_seconds =
      static_cast<uint64_t>(o[KvOption::operations] * 10'000 / o[WorldOption::duration] * o[KvOption::value_bytes]);
  span_bytes_ =
      kSpans *
      (std::max({static_cast<uint64_t>(o[KvOption::checkpoint]) * limits::kKiB, kWhileWritten, in_ten_seconds}) +
       kLargestTogether * largest);
  log_bytes_ = span_bytes_ * kLogOverhead + 4 * segment;
  if (o[WorldOption::rarely] > 0) log_bytes_ += span_bytes_ / kLeastEntryBytes / kEarlySegments * segment;
  checkpoint_files_ = 3 + static_cast<uint64_t>(o[KvOption::nodes] + o["joins"]);
  unstored_ = 2 * (static_cast<uint64_t>(o[KvOption::max_inflight]) + 1) *
              (static_cast<uint64_t>(o[KvOption::max_append]) / kLeastEntryBytes + 1);
}

void KvGrowth::applied(GroupId group, const raft::Entry& entry) {
  std::vector<uint64_t>& bytes = bytes_[group];
  if (entry.index.value <= bytes.size()) return;
  const uint64_t before = bytes.empty() ? 0 : bytes.back();
  bytes.resize(entry.index.value, before);
  bytes.back() += entry.payload_bytes() + kLeastEntryBytes;
}

uint64_t KvGrowth::bytes_upto(GroupId group, LogIndex index) const {
  auto found = bytes_.find(group);
  if (index.value == 0 || found == bytes_.end() || found->second.empty()) return 0;
  return found->second[std::min<uint64_t>(index.value, found->second.size()) - 1];
}

namespace {

std::optional<Finding> beyond(const char* property, uint64_t node, std::string_view what, uint64_t figure,
                              uint64_t bound, GroupId group = {}) {
  if (figure <= bound) return std::nullopt;
  const std::string of_group = group ? fmt::format(" of group {}", group.value) : "";
  return Finding{property, fmt::format("n{} has {} {}{}; the bound is {}", node, figure, what, of_group, bound)};
}

}  // namespace

// Each group may keep as much as if it were alone: an idle group keeps the log from being removed that others wrote
// next to it.
std::optional<Finding> KvGrowth::check_log(uint64_t node, uint64_t log_bytes) const {
  return beyond("disk growth", node, "bytes of log segments", log_bytes,
                log_bytes_ * std::max<size_t>(bytes_.size(), 1));
}

std::optional<Finding> KvGrowth::check_errors(uint64_t node, uint64_t errors, WorldTime now) {
  const auto [before, then] = std::exchange(errors_[node], {errors, now});
  const auto bound = static_cast<uint64_t>(500 + (now - then) / kMillisecond);
  return beyond("resources", node, "failed disk operations since the last check", errors - before, bound);
}

std::optional<Finding> KvGrowth::check(uint64_t node, GroupId group, uint64_t files, const raft::View* replica) {
  if (auto found = beyond("disk growth", node, "files of checkpoints", files, checkpoint_files_, group)) return found;
  if (!replica) return std::nullopt;
  const LogIndex wanted(replica->first.prev().value + keep_entries_);
  if (wanted < replica->applied) {
    const uint64_t bytes = bytes_upto(group, replica->applied) - bytes_upto(group, wanted);
    if (auto found = beyond("memory growth", node, "bytes of applied entries in memory", bytes, span_bytes_, group))
      return found;
  }
  // An installed snapshot replaces entries, although its record may not be stored yet.
  // What a former leader has proposed itself came in no message, so the bound says nothing about it.
  LogIndex& proposed = proposed_[{node, group}];
  proposed = replica->role == raft::Role::kLeader ? replica->last : std::min(proposed, replica->last);
  const LogIndex stored = std::max({replica->persisted, replica->first.prev(), proposed});
  if (replica->role != raft::Role::kFollower || replica->last <= stored) return std::nullopt;
  return beyond("queue growth", node, "entries that are not stored yet", replica->last.value - stored.value, unstored_,
                group);
}

}  // namespace mneme::sim
