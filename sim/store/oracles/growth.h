// Checks that what a store node keeps on disk, in memory and in queues stays bounded, however long the run.
//
// The bounds follow from the options. A finding names the node, the figure and its bound:
//   disk growth    bytes of the write-ahead log's files, and the number of a group's checkpoint files
//   memory growth  bytes of applied entries that a replica keeps in memory beyond those that keep_entries allows
//   queue growth   entries that a follower has accepted and not yet stored
//
// Why there are bounds: a checkpoint begins when `checkpoint` bytes have been applied since the last one began. When it
// is complete, the log before it and all other checkpoints are removed. So a few spans of the log exist at a time, each
// of `checkpoint` bytes or of what was applied while a checkpoint was written, which takes long on a slow disk. A
// leader has at most max_inflight messages of max_append bytes on their way to a follower. These bounds allow for a
// slow disk, so they are wide. claims/recount.cc and claims/messages.h have the exact ones, which do not depend on
// time.
//
// Files of a group of which the node has no replica any more are not counted. They must be gone when the run settles
// (audit/rest.cc). Checks cause no events, so they do not change a run.
#pragma once

#include "core/node/node.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

inline std::optional<Finding> beyond(const char* property, uint64_t node, std::string_view what, uint64_t figure,
                                     uint64_t bound, GroupId group = {}) {
  if (figure <= bound) return std::nullopt;
  const std::string of_group = group ? fmt::format(" of group {}", group) : "";
  return Finding{property, fmt::format("n{} has {} {}{}; the bound is {}", node, figure, what, of_group, bound)};
}

class KvGrowth {
 public:
  // `largest_planned`: bytes of the largest value, which in a written plan may exceed what the options draw.
  explicit KvGrowth(const Options& o, uint64_t largest_planned = 0)
      : keep_entries_(static_cast<uint64_t>(o[KvOption::keep_entries])) {
    const uint64_t segment = static_cast<uint64_t>(o[KvOption::segment]) * limits::kKiB;
    const uint64_t largest = std::max(
        largest_planned, static_cast<uint64_t>(o[KvOption::value_bytes]) * (o[KvOption::large_values] > 0 ? 100 : 1));
    const auto in_ten_seconds =
        static_cast<uint64_t>(o[KvOption::operations] * 10'000 / o[WorldOption::duration] * o[KvOption::value_bytes]);
    const int64_t clients = o[KvOption::clients] + (o[KvOption::max_data] != 0 ? kClientsLikeCache : 0);
    const uint64_t while_written = std::max(kWhileWritten, kWhileWritten * static_cast<uint64_t>(clients) / 12);
    span_bytes_ =
        kSpans *
        (std::max({static_cast<uint64_t>(o[KvOption::checkpoint]) * limits::kKiB, while_written, in_ten_seconds}) +
         kLargestTogether * largest);
    log_bytes_ = span_bytes_ * kLogOverhead + 4 * segment;
    if (o[WorldOption::rarely] > 0) log_bytes_ += span_bytes_ / kLeastEntryBytes / kEarlySegments * segment;
    checkpoint_files_ = 3 + static_cast<uint64_t>(o[KvOption::nodes] + o["joins"]);
    unstored_ = 2 * (static_cast<uint64_t>(o[KvOption::max_inflight]) + 1) *
                (static_cast<uint64_t>(o[KvOption::max_append]) / kLeastEntryBytes + 1);
  }

  // A replica has applied the entry. Only the first replica at each index counts.
  void applied(GroupId group, const raft::Entry& entry) {
    std::vector<uint64_t>& bytes = bytes_[group];
    if (entry.index.value <= bytes.size()) return;
    const uint64_t before = bytes.empty() ? 0 : bytes.back();
    bytes.resize(entry.index.value, before);
    bytes.back() += logged_bytes(group, entry) + kLeastEntryBytes;
  }

  // A fault holds a checkpoint of the node for any time, so the spans in memory count only from here.
  void checkpoint_is_held(uint64_t node, GroupId group, LogIndex applied) { held_upto_[{node, group}] = applied; }

  // `log_bytes`: the size of all files of the node's write-ahead log.
  // Each group may keep as much as if it were alone: an idle group keeps the log from being removed that others wrote
  // next to it.
  std::optional<Finding> check_log(uint64_t node, uint64_t log_bytes) const {
    return beyond("disk growth", node, "bytes of log segments", log_bytes,
                  log_bytes_ * std::max<size_t>(bytes_.size(), 1));
  }

  // `files`: the number of the group's checkpoint files on the node. `replica`: null if the node's replica has not
  // started.
  std::optional<Finding> check(uint64_t node, GroupId group, uint64_t files, const raft::View* replica) {
    if (auto found = beyond("disk growth", node, "files of checkpoints", files, checkpoint_files_, group)) return found;
    if (!replica) return std::nullopt;
    const LogIndex wanted = std::max(LogIndex(replica->first.prev().value + keep_entries_), held_upto_[{node, group}]);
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
    return beyond("queue growth", node, "entries that are not stored yet", replica->last.value - stored.value,
                  unstored_, group);
  }

  // `errors`: all that the node's disk has reported so far. A high rate means that the node retries without a pause.
  std::optional<Finding> check_errors(uint64_t node, uint64_t errors, WorldTime now) {
    const auto [before, then] = std::exchange(errors_[node], {errors, now});
    const auto bound = static_cast<uint64_t>(500 + (now - then) / kMillisecond);
    return beyond("resources", node, "failed disk operations since the last check", errors - before, bound);
  }

 private:
  // The most that is applied while a checkpoint is written, or by a node that catches up before a checkpoint begins.
  // That is for up to 12 clients. With large values it is more: what clients write in ten seconds.
  static constexpr uint64_t kWhileWritten = 128 * limits::kKiB;
  // The users of a cache (clients/cache_users.cc) are not in the plan, and write as much as so many clients.
  static constexpr int64_t kClientsLikeCache = 36;
  // Spans in the log when a checkpoint frees it: one was applied before the checkpoint began, one while it was written,
  // and one before an earlier checkpoint that failed because the disk was full.
  static constexpr uint64_t kSpans = 3;
  // An entry counts as its payload and 64 bytes. In the log it takes up to this many times as much, because a small
  // entry that is alone in a frame takes a whole sector.
  static constexpr uint64_t kLogOverhead = 5;
  static constexpr uint64_t kLeastEntryBytes = 64;
  // How many of the values that are 100 times larger may come together.
  static constexpr uint64_t kLargestTogether = 4;
  // BUGGIFY begins a new segment before the old one is full, at most once in this many frames.
  static constexpr uint64_t kEarlySegments = 16;

  // The last part of a staged batch comes as the whole batch (AgreedLogs::joined), whose other parts are counted
  // already.
  uint64_t logged_bytes(GroupId group, const raft::Entry& entry) {
    constexpr size_t kPartHeader = 8;
    const uint64_t earlier = std::exchange(staged_[group], 0);
    if (entry.kind != raft::EntryKind::kData) return entry.payload_bytes();
    const auto batch = kv::BatchReader::open(*entry.payload);
    if (!batch || batch->part().empty()) return entry.payload_bytes() - std::min(earlier, entry.payload_bytes());
    staged_[group] = Reader(batch->part()).u32() + batch->part().size() - kPartHeader;
    return entry.payload_bytes();
  }

  uint64_t bytes_upto(GroupId group, LogIndex index) const {
    auto found = bytes_.find(group);
    if (index.value == 0 || found == bytes_.end() || found->second.empty()) return 0;
    return found->second[std::min<uint64_t>(index.value, found->second.size()) - 1];
  }

  std::map<GroupId, uint64_t> staged_;              // bytes of an incomplete batch
  uint64_t keep_entries_;                           // KvOption::keep_entries; the next four are bounds
  uint64_t span_bytes_;                             // applied since the last checkpoint that is complete
  uint64_t log_bytes_;                              // the write-ahead log's share for one group
  uint64_t checkpoint_files_;                       // checkpoint files of one group
  uint64_t unstored_;                               // entries that a follower has not stored
  std::map<GroupId, std::vector<uint64_t>> bytes_;  // by index - 1: bytes applied up to there, as a replica counts them
  std::map<uint64_t, std::pair<uint64_t, WorldTime>> errors_;   // by node: the last arguments of check_errors()
  std::map<std::pair<uint64_t, GroupId>, LogIndex> proposed_;   // the last entry of each replica when it last led
  std::map<std::pair<uint64_t, GroupId>, LogIndex> held_upto_;  // the last arguments of checkpoint_is_held()
};

inline constexpr size_t kOwnFiles = 4;    // the current segment of the log, the next one, and the two anchors
inline constexpr size_t kOwnFibers = 43;  // that Node::run() starts, and a few to spare

// With --founders, one more fiber retires replaced nodes.
inline size_t own_fibers(const node::Config& config) { return kOwnFibers + (config.founders.empty() ? 0 : 1); }

struct Amount {
  std::string_view what;
  size_t value;
  size_t bound = 0;
};

inline std::optional<Finding> first_beyond(uint32_t machine, std::string_view when,
                                           std::initializer_list<Amount> amounts) {
  for (const auto& [what, value, bound] : amounts)
    if (value > bound) return beyond("resources", machine, fmt::format("{}{}", what, when), value, bound);
  return {};
}

}  // namespace mneme::sim
