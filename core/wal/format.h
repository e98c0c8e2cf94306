// The on-disk format of the write-ahead log, version 1.
//
// Numbers are little-endian. A sector has 512 bytes (limits::kSectorBytes). "Fill" is any number of bytes 0xa5.
//
// FILES
//
// A log is a directory of segments: files named wal-NNNNNNNNNNNNNNNN with the segment number in hexadecimal, from 1 on
// without gaps. A segment is first *created*: the file is filled with zeros, and file and directory are synced. Later
// it is *begun* by a single write of its header and first frame, once all frames of earlier segments are durable. A
// segment that was begun is never reused for a later one. The directory also has the log's anchor (anchor.h).
//
// TORN OR DAMAGED
//
// Every sector is written only once, except that recovery may write the same bytes again, or zeros. The format makes
// sure that no sector of a frame is all zero. Hence a sector that is all zero was never written, or was discarded. A
// disk writes a sector completely or not at all, so recovery can tell two kinds of bad frames apart:
//
//   torn      A sector is all zero. The frame was never written completely, so it was never synced or acknowledged.
//   damaged   All sectors were written, but a checksum fails. The frame may have been acknowledged.
//
// SEGMENT
//
// A segment consists of two copies of its header (one sector each), frames without gaps between them, and zeros.
//
//   offset  type  header
//        0  u32   magic "MWLS"
//        4  u16   version
//        6  u16   copy: 0 or 1
//        8  u64   segment number
//       16  u64   cluster id
//       24  u64   node id
//       32  u64   incarnation
//       40  u64   log id: random, drawn when the log is created; all headers and frames of the log have it
//       48  u64   segment size in bytes
//       56  u64   sequence of the first frame
//       64  u64   hash of the frame before the first one, which is in an earlier segment; 0: there is none
//       72  u64   void segment: 0, or see REPAIR
//       80  u64   void offset: 0, or see REPAIR
//       88  u32   cluster version
//       92  u32   reserved, 0
//       96        fill
//      504  u64   XXH3 of the bytes before; the seed is mix(segment number) + 512 * copy, see core/base/hash.h
//
// Later versions keep the fields at 0, 4 and 504, so that a newer format is not mistaken for damage.
//
// FRAME
//
// A frame holds the records that one append made durable, for any number of groups. It begins at a sector.
//
//   header     112 bytes, see below
//   records    see record.h
//   fill       up to a multiple of 4 bytes
//   escapes    u32 each: the numbers of sectors in this frame that are all zero, which only a value can cause. They are
//              written as fill and read as zeros. (A marker in every sector instead would cut the records into pieces.)
//   fill
//   state      a second copy of the state records (all records except entries), from a sector's beginning on; absent if
//              there are none
//   fill
//   tail       a second copy of the header, in the last 112 bytes of the last sector; absent in a one-sector frame
//
// The tail identifies a frame whose first sector is damaged. The copy of the state records has sectors of its own, so
// damage to a single sector can lose entries, which peers have too, but not a vote, even in a log without an anchor.
//
//   offset  type  header and tail
//        0  u32   magic "MWLF"; in the tail "MWLT"
//        4  u16   version
//        6  u16   size of this header: 112
//        8  u64   sequence: counts all frames of the log without gaps
//       16  u64   segment number
//       24  u64   offset of the frame in the segment
//       32  u64   hash of the previous frame: the field at 104 of its header, which covers its records too
//       40  u64   synced sequence: all frames up to this one were durable when this frame was written
//       48  u32   size of the records
//       52  u32   size of the state records' second copy
//       56  u32   number of escapes
//       60  u32   number of records
//       64  u64   XXH3 of the bytes from the end of the header to the second copy of the state records, or to the tail
//       72  u64   XXH3 of the bytes from that second copy to the tail; 0 if there are no state records
//       80  u32   flags: 1 for a summary
//       84  u32   cluster version
//       88  u64   log id
//       96  u64   reserved, 0
//      104  u64   XXH3 of the bytes before; the seed is mix(segment number) + offset of the frame
//
// A frame in the wrong place is always noticed, because its segment number, offset or log id does not match.
//
// The first frame of each segment is a *summary*. It has everything that is known of every group except its entries, so
// older segments are needed only for entries.
//
// READING
//
// Recovery reads frames in order while each one is intact, has the next sequence, and names the hash of the one before.
// The position where this ends is the *cut*. Let s be the sequence that the next frame should have there.
//
//   1. A later segment was begun, and its header names frame s - 1 as the previous one: the log continues there.
//   2. A later segment was begun and names a later frame, or the anchor or a frame behind the cut says that s was
//      synced: frame s was durable and is damaged, whatever the cut looks like ("damaged middle"). A segment that is
//      lost as a whole counts as such damage, too (chain.h).
//   3. The first sector at the cut is all zero, or frame s is torn: the log ends here. Recovery overwrites everything
//      behind the cut with zeros.
//   4. Otherwise, or if the sector is unreadable: frame s is the last one and damaged. It may have been acknowledged
//      ("damaged tail").
//
// In cases 2 and 4 recovery makes a repair if peers have copies of the lost records, or if the operator accepts the
// loss. Otherwise it returns an error and changes nothing.
//
// Frames before the cut that no later frame declares synced may be only in the page cache, and a failed sync may have
// marked them clean. Recovery writes them again, with the same bytes, and syncs them.
//
// REPAIR
//
// A repair gives up frame s and everything behind it, but overwrites none of it. It begins a new segment whose header
// names the cut as void segment and void offset. Once this single write is durable, everything between the cut and the
// new segment is void: recovery skips it. The new segment's summary has the hard states and checkpoints of all groups,
// including those found in the anchor and in void frames. If there are peers, it also marks the groups as suspect
// (core/raft/raft.h).
//
// A crash before that write leaves all the evidence, so the next start comes to the same result. Segments that are void
// completely are removed after it. With peers a repair's summary has at least one record and thus two sectors, so a
// repair of which only one sector was written is recognised as torn and makes nothing void.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/base/hash.h"
#include "core/store/ids.h"
#include "core/store/limits.h"

namespace mneme::wal {

inline constexpr size_t kSector = limits::kSectorBytes;
inline constexpr uint16_t kFormatVersion = 1;
inline constexpr uint32_t kStoredClusterVersion = 1;
inline constexpr size_t kSegmentHeaderBytes = 2 * kSector;
inline constexpr size_t kFrameHeaderBytes = 112;
inline constexpr uint8_t kFill = 0xa5;        // fills unused bytes, so that no sector is all zero
inline constexpr uint32_t kSummaryFrame = 1;  // FrameHeader::flags

// The owner of a log. A log of another owner is refused.
struct Identity {
  ClusterId cluster;
  NodeId node;
  Incarnation incarnation;

  bool operator==(const Identity&) const = default;
};

// The fields are described above.
struct SegmentHeader {
  uint64_t segment = 0;
  Identity identity;
  uint64_t log_id = 0;
  uint64_t segment_bytes = 0;
  uint64_t first_sequence = 0;
  uint64_t previous_hash = 0;
  uint64_t void_segment = 0;
  uint64_t void_offset = 0;

  bool operator==(const SegmentHeader&) const = default;
};

struct FrameHeader {
  uint64_t sequence = 0;
  uint64_t segment = 0;
  uint64_t offset = 0;
  uint64_t previous_hash = 0;
  uint64_t synced_sequence = 0;
  uint32_t payload_bytes = 0;
  uint32_t state_bytes = 0;
  uint32_t escapes = 0;
  uint32_t records = 0;
  uint64_t payload_hash = 0;
  uint64_t state_hash = 0;
  uint32_t flags = 0;
  uint64_t log_id = 0;
  uint64_t hash = 0;  // set by seal_frame() and decode_frame_header()

  bool summary() const { return (flags & kSummaryFrame) != 0; }
};

// Offsets from the beginning of the frame.
struct FrameLayout {
  size_t escapes_begin = 0;
  size_t state_begin = 0;  // the second copy of the state records; the tail if there is none
  size_t tail_begin = 0;   // equal to `total` if the frame has no tail
  size_t total = 0;
};
[[nodiscard]] FrameLayout layout_of(uint64_t payload_bytes, uint64_t state_bytes, uint64_t escapes);
[[nodiscard]] inline FrameLayout layout_of(const FrameHeader& header) {
  return layout_of(header.payload_bytes, header.state_bytes, header.escapes);
}

// Returns both copies of the header.
[[nodiscard]] std::array<uint8_t, kSegmentHeaderBytes> encode(const SegmentHeader& header);

enum class HeaderCheck : uint8_t { kValid, kZero, kDamaged, kNewer };  // of one copy; kNewer: of a later format version
struct DecodedSegmentHeader {
  HeaderCheck copies[2] = {HeaderCheck::kZero, HeaderCheck::kZero};
  std::optional<SegmentHeader> header;  // from the first valid copy
  uint16_t version = 0;                 // the format version, if a copy is kNewer

  bool any(HeaderCheck check) const { return copies[0] == check || copies[1] == check; }
};
// `sectors` has kSegmentHeaderBytes. `segment` is the number in the file's name; a copy with another number is damaged.
[[nodiscard]] DecodedSegmentHeader decode_segment_header(ByteView sectors, uint64_t segment);

enum class HeaderPlace : uint8_t { kFront, kTail };
// Decodes the kFrameHeaderBytes at `from`. Returns nothing unless the hash is valid and the header belongs to this log
// and segment. Log id 0 accepts any log. The caller must check that header.offset is where it found the header.
[[nodiscard]] std::optional<FrameHeader> decode_frame_header(const uint8_t* from, HeaderPlace place, uint64_t segment,
                                                             uint64_t log_id);

// Sets `into` to the numbers of the sectors that need an escape. `frame` is a header followed by the records.
void find_zero_sectors(ByteView frame, std::vector<uint32_t>& into);

// Completes a frame in place. `frame` has kFrameHeaderBytes of any content, then the records; `escapes` is the result
// of find_zero_sectors(). This function sets the sizes, `escapes` and the hashes of `header`; the caller sets the
// other fields.
void seal_frame(Bytes& frame, FrameHeader& header, ByteView state, std::span<const uint32_t> escapes);

// Returns the records of an intact frame, with escaped sectors restored, as a view of `frame` or of `scratch`.
Result<ByteView> payload_of(ByteView frame, const FrameHeader& header, Bytes& scratch);

}  // namespace mneme::wal
