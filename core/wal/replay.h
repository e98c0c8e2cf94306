// Replays segments in order into a Table, finds the cut where the log ends, and judges why. Pure.
//
//   Replay replay(salvage_states, anchor);
//   for (each segment) TRY(replay.add(image, header, limit, next_header));
//   replay.table(), replay.cut()
//
// "Reading" in format.h explains cut, torn and damaged.
#pragma once

#include <string>

#include "core/wal/anchor.h"
#include "core/wal/scan.h"
#include "core/wal/table.h"

namespace mneme::wal {

enum class Verdict : uint8_t { kClean, kTorn, kDamagedTail, kDamagedMiddle };  // kClean: only zeros follow

// The position where reading stopped, and the reason.
struct Cut {
  Verdict verdict = Verdict::kClean;
  uint64_t segment = 0;
  uint64_t offset = 0;
  uint64_t sequence = 0;         // of the first frame that is not kept
  uint64_t previous_hash = 0;    // of the last frame that is kept
  uint64_t written_end = 0;      // end of the last sector of the segment that is not all zero
  std::string what;              // the reason, as a clause for messages: "its header's checksum is wrong"
  bool hard_state_lost = false;  // a lost frame may have held a vote that is recorded nowhere else
  uint64_t lost_records = 0;     // records in lost frames, as far as these can be identified; only with salvage_states
  // Frames that are kept but that no later frame declares synced. Recovery writes these bytes again at this offset.
  uint64_t rewrite_offset = 0;
  Bytes rewrite;
};

// Judges a reader's stop at `offset`, where frame `sequence` should begin and name `previous_hash`. `next` is the
// header of the next segment; null: there is none. Does not set the fields from hard_state_lost on.
[[nodiscard]] Cut judge(const Image& image, uint64_t offset, uint64_t limit, uint64_t sequence, uint64_t previous_hash,
                        const SegmentHeader* next);

// Whether the log's last segment, whose header is valid, was begun. If not, a crash interrupted the write that begins
// it, and nothing depends on the segment. `trust_tail`: a damaged first frame counts as one that was durable.
[[nodiscard]] bool was_begun(const Image& image, const SegmentHeader& header, bool trust_tail);

class Replay {
 public:
  // `salvage_states`: if the cut is damaged, take hard states and checkpoints from the anchor and from the frames
  // behind the cut. `anchor` outlives this object; null: the log has none.
  explicit Replay(bool salvage_states, const Anchor* anchor = nullptr)
      : salvage_states_(salvage_states), anchor_(anchor), table_(Table::Keep::kEntries) {}

  // Adds the next segment of the log. `limit`: where its last frame must end. `next`: the header of the segment after
  // it; null: there is none. An error's message says which frame is wrong, but not in which file.
  Result<void> add(const Image& image, const SegmentHeader& header, uint64_t limit, const SegmentHeader* next);

  // Instead of add(), if no segment is left.
  Result<void> add_nothing() { return take_anchor(); }

  // Valid after the last add().
  Table& table() { return table_; }
  Cut& cut() { return cut_; }

 private:
  Result<void> read(const Image& image, const SegmentHeader& header, uint64_t limit, const SegmentHeader* next);
  Result<void> salvage(const Image& image, uint64_t offset, uint64_t limit, const SegmentHeader* next);
  bool is_anchored(const Position& frame) const { return anchor_ && frame <= anchor_->last; }
  Result<void> take_anchor();
  void lose_hard_state() { cut_.hard_state_lost = !anchor_; }  // the anchor has every vote that was acknowledged

  const bool salvage_states_;
  const Anchor* const anchor_;
  Table table_;
  Cut cut_;
  bool started_ = false;   // add() was called
  bool ended_ = false;     // the cut was found in an earlier segment or this one
  uint64_t sequence_ = 0;  // of the next frame, also behind the cut
  uint64_t hash_ = 0;      // of the last frame before the cut
  Position last_kept_;     // that frame
  Bytes scratch_;
};

}  // namespace mneme::wal
