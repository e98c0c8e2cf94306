// Reads the checkpoints of data directories of the formats 2 and 3, which have the whole state in one file, so that
// they can be converted to sorted files.
//
//   OldCheckpointReader reader(machine);
//   TRY(reader.feed(chunk));        // for each chunk; flush() the machine whenever it has gathered enough
//   TRY(reader.finish());
//   TRY(flush(machine, ...));       // before the machine is used
//
// Format, versions 1 to 4; integers are little-endian. The file is a sequence of blocks, numbered from 0:
//
//   offset size
//        0    4  length of the payload
//        4    1  type: 0 header, 1 records, 2 sessions, 4 shard map, 3 end. Blocks come in this order; the first block
//                is the only header, the last block is the only end
//        5    3  reserved, 0
//        8    8  XXH3 of the payload. Its seed is the XXH3 of the checkpoint's identity (8 bytes), the block's number
//                (8 bytes) and the block's first 8 bytes. So the reader detects blocks of another checkpoint, blocks in
//                the wrong place and wrong lengths
//       16       the payload
//
//   Header payload: see manifest.h. The checkpoint's identity is its XXH3; for the header block itself it is 0.
//   Version 3 lacks the wall clock's distance from log time, which is then 0. Version 2 ends after the configuration,
//   version 1 before it; both describe a shard that has not begun.
//
//   Records payload: records, sorted by key across all blocks:
//        0    8  expiry, log time in milliseconds; 0: never
//        8    1  kind (value.h): a string or a number
//        9    2  key length
//       11    4  value length
//       15       key, value
//
//   Sessions payload: items. Sessions are sorted by id, and the replies of a session follow it, sorted by (sequence,
//   slot):
//        0    1  1: a session: id u64, last use i64, acknowledged u64
//             1  2: a kept reply: sequence u64, slot u16, replies as a 4-byte length and bytes
//
//   Map payload: a part of the bytes of shard::Map::encode().
//
//   End payload: empty. No bytes follow it.
//
// A state without records (or sessions, or map) has no block of that type.
#pragma once

#include <string>

#include "core/base/error.h"
#include "core/kv/machine/state_machine.h"
#include "core/kv/stored/manifest.h"

namespace mneme::kv {

inline constexpr size_t kMaxOldBlockBytes = 65 * limits::kKiB + limits::kMaxValueBytes + limits::kMaxKeyBytes;

class OldCheckpointReader {
 public:
  // `machine` is new, and outlives the reader. After an error, destroy both.
  explicit OldCheckpointReader(StateMachine& machine) : machine_(machine) {}

  // Fails with kCorrupt if the file is damaged. Buffers at most one incomplete block.
  Result<void> feed(std::string_view bytes);
  // Call this after the last byte. Fails with kCorrupt unless the file was complete and the state has the header's
  // digest.
  Result<void> finish() const;

  const Summary& header() const { return header_; }  // valid after the first block was fed

 private:
  Result<void> take_block(uint8_t type, std::string_view block);
  Result<void> take_header(std::string_view block);
  Result<void> take_records(std::string_view payload);
  Result<void> take_sessions(std::string_view payload);
  Result<void> take_map(std::string_view payload);

  StateMachine& machine_;
  Summary header_;
  uint64_t identity_ = 0;
  uint64_t block_ = 0;
  std::string map_;        // received part of the encoded shard map
  uint8_t last_type_ = 0;  // The type of the last block.
  std::string last_key_;   // The key of the last record.
  std::string buffer_;     // the incomplete block
};

}  // namespace mneme::kv
