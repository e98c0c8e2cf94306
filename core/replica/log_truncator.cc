#include "core/replica/log_truncator.h"

#include <algorithm>

#include "core/store/sites.h"

namespace mneme::replica {

Result<void> LogTruncator::run() {
  for (;;) {
    TRY(shorten());
    log_.wait_for_segment(log_.log().segments().back().number);
  }
}

bool LogTruncator::is_long() const {
  const wal::Log& log = log_.log();
  const uint64_t segments = log.segments().size();
  if (segments > 1 && env_.random.rarely(Site::kEagerRewrite, log.segments().back().number)) return true;
  return segments > env_.tuning.long_log_segments && log.bytes() > kLongTimes * log.needed_bytes();
}

Result<void> LogTruncator::shorten() {
  wal::Log& log = log_.log();
  // Looks at each segment at most once. With very many groups on one log, the log can stay long.
  const uint64_t last = log.segments().back().number;
  while (is_long() && log.segments().front().number < last) {
    const wal::SegmentInfo oldest = log.segments().front();
    // The entries are appended as one frame, so they must fit in one, whatever the segment size.
    const uint64_t little = std::min(oldest.bytes, limits::kMaxFrameBytes) / kLittleShare;
    for (const wal::LaggingGroup& group : log.lagging_groups())
      if (auto replica = find_(group.group)) replica->checkpointer().leave_old_segments(little);
    TRY(log.free_segments());
    // If the oldest segment is still there, a group needs it until its checkpoint is complete. That checkpoint frees
    // the segment, or the next call does.
    if (log.segments().front().number == oldest.number) return {};
  }
  return {};
}

}  // namespace mneme::replica
