// A batch that is too long for one log entry, or for one frame to its leader, travels in parts.
//
// The leader appends all parts at once, so they are neighbours in the log. Each is an entry without commands (batch.h).
// The state machine gathers them in memory, and executes the batch at the last. Any other entry drops what was
// gathered: it can only be the first one of a new term. No checkpoint is taken between two parts, so a restart finds
// all of them.
//
// A part: its offset in the batch u32, the size of the batch u32, its bytes.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/entries/batch.h"
#include "core/store/tuning.h"

namespace mneme::kv {

inline constexpr size_t kMaxPartsInEntry = 12;
static_assert(kMaxPartsInEntry * Tuning().staged_bytes < limits::kMaxEntryBytes);

[[nodiscard]] inline bool needs_staging(size_t batch_bytes, const Rules& rules, const Tuning& tuning) {
  return batch_bytes > kMaxPartsInEntry * tuning.staged_bytes && rules.staged_batches;
}
void append_part(std::string& out, std::string_view batch, size_t offset, size_t part_bytes);
// The payloads of the entries. All have the times of the batch, and the last one has its origin.
[[nodiscard]] std::vector<std::shared_ptr<const std::string>> staged_entries(std::string_view batch, size_t part_bytes);

class StagedBatch {
 public:
  // A first part begins a new batch. Returns false, and drops all parts, if the part is malformed or out of order.
  [[nodiscard]] bool add(std::string_view part);
  std::string take() { return std::exchange(bytes_, {}); }

  bool is_empty() const { return bytes_.empty(); }
  bool is_complete() const { return !is_empty() && bytes_.size() == size_; }
  std::string_view bytes() const { return bytes_; }

 private:
  std::string bytes_;
  size_t size_ = 0;
};

}  // namespace mneme::kv
