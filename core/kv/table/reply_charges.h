// Tells the meter what the reply of a command has cost.
#pragma once

#include <algorithm>
#include <string>

#include "core/kv/costs/meter.h"
#include "core/store/limits.h"

namespace mneme::kv {

// The work counts against the budget at once, but its time passes in slices, between which a lane may pause.
inline void pay_for_discarded_reply(Meter& meter, size_t max_bytes) {
  constexpr size_t kSlice = 4 * limits::kMiB;
  const size_t work = 2 * max_bytes;
  meter.charge(work);
  for (size_t done = 0; done < work; done += kSlice) meter.spend_aside(std::min(kSlice, work - done));
}

// Reports the memory of a reply (LargestCharges), however its command ends.
class ReplyReport {
 public:
  // The reply begins at the current end of `out`. Only the memory that the reply's bound allows counts as charged.
  ReplyReport(Meter& meter, const std::string& out, size_t max_bytes)
      : meter_(meter), out_(out), max_bytes_(2 * (out.size() + max_bytes)) {}
  ~ReplyReport() { meter_.report_reply(std::min(out_.capacity(), max_bytes_)); }
  ReplyReport(const ReplyReport&) = delete;
  ReplyReport& operator=(const ReplyReport&) = delete;

 private:
  Meter& meter_;
  const std::string& out_;
  const size_t max_bytes_;  // a string that has just passed the bound may have twice that capacity
};

}  // namespace mneme::kv
