// Keeps the write-ahead log short although some of its groups write little.
//
// A segment can be freed when no group needs it or an older one. A group needs its entries until a checkpoint covers
// them, and an idle group takes no checkpoint. So a few entries of one idle group would keep all later segments on
// disk.
//
// Each time a segment begins and the log is too long, LogTruncator goes through the groups that need the oldest
// segment, one at a time (Checkpointer::leave_old_segments()). A group that needs few bytes appends its entries again
// at the end of the log; a group that needs many takes a checkpoint. So the log stays within Tuning::long_log_segments,
// or within kLongTimes times the bytes that its groups need, whichever is more. Entries appended again take at most
// about as many bytes as everything else.
#pragma once

#include <functional>
#include <memory>

#include "core/env/env.h"
#include "core/replica/log_writer.h"
#include "core/replica/replica.h"

namespace mneme::replica {

class LogTruncator {
 public:
  // The log is too long if it has more than Tuning::long_log_segments, and more than kLongTimes times the bytes that
  // its groups need.
  static constexpr uint64_t kLongTimes = 2;
  // A group appends its entries again if they take less than 1/kLittleShare of a segment.
  static constexpr uint64_t kLittleShare = 4;

  // Returns null if the node has no replica of the group.
  using Find = std::function<std::shared_ptr<Replica>(GroupId group)>;
  LogTruncator(Env& env, LogWriter& log, Find find) : env_(env), log_(log), find_(std::move(find)) {}

  // Runs until cancelled, or until the log fails; that error must end the node.
  Result<void> run();

 private:
  bool is_long() const;
  Result<void> shorten();

  Env& env_;
  LogWriter& log_;
  const Find find_;
};

}  // namespace mneme::replica
