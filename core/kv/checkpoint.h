// Writes and loads checkpoints: the whole state of a state machine at one applied log position, as a stream of bytes.
//
//   CheckpointWriter writer(machine, term);
//   while (!writer.done()) write(writer.next_chunk(max_bytes));  // the machine may apply entries between two calls
//
//   CheckpointLoader loader;
//   TRY(loader.feed(chunk));  // for each chunk
//   std::unique_ptr<StateMachine> machine = TRY(std::move(loader).finish());
//
// Replicas with the same applied index write identical bytes: records are sorted by key and sessions by id, and the
// stream contains neither capacities nor the time of writing.
//
// Format, version 4; integers are little-endian. The stream is a sequence of blocks, numbered from 0:
//
//   offset size
//        0    4  length of the payload
//        4    1  type: 0 header, 1 records, 2 sessions, 4 shard map, 3 end. Blocks come in this order; the first block
//                is the only header, the last block is the only end
//        5    3  reserved, 0
//        8    8  XXH3 of the payload. Its seed is the XXH3 of the checkpoint's identity (8 bytes), the block's number
//                (8 bytes) and the block's first 8 bytes. So the loader detects blocks of another checkpoint, blocks in
//                the wrong place and wrong lengths
//       16       the payload
//
//   Header payload:
//        0    8  magic "MNEMECKP"
//        8    4  format version (4)
//       12    4  reserved, 0
//       16    8  applied index
//       24    8  term of the entry at that index
//       32    8  log time, milliseconds
//       40    8  number of records, including expired records that are not removed yet
//       48    8  number of sessions
//       56    8  digest of the state (StateMachine::digest)
//       64       the Raft configuration as given to StateMachine::configure(): a 4-byte length, then the bytes
//             8  the shard's epoch; 0: the shard has not begun
//             8  the epoch at which its slots last changed; 0: the shard has not begun
//             8  highest id of a removed session (session.h); 0: none
//             8  wall clock minus log time (store.h), milliseconds, signed
//             8  length of the shard map; 0: none
//                the shard's slots, as encoded by core/shard/slot_set.h
//   The checkpoint's identity is the XXH3 of the header payload. For the header block itself the identity is 0.
//
//   The loader also reads versions 1 to 3. Version 3 lacks the wall clock's distance from log time, which is then 0.
//   Version 2 ends after the configuration, version 1 before it; both describe a shard that has not begun.
//
//   Records payload: records, sorted by key across all blocks:
//        0    8  expiry, log time in milliseconds; 0: never
//        8    1  kind (store.h)
//        9    2  key length
//       11    4  value length
//       15       key, value
//   A block ends after the record with which it reaches 64 KiB.
//
//   Sessions payload: items, divided into blocks in the same way. Sessions are sorted by id, and the replies of a
//   session follow it, sorted by (sequence, slot):
//        0    1  1: a session: id u64, last use i64, acknowledged u64
//             1  2: a kept reply: sequence u64, slot u16, replies as a 4-byte length and bytes
//
//   Map payload: the bytes of shard::Map::encode(), 64 KiB in each block but the last.
//
//   End payload: empty. No bytes follow it.
//
// A state without records (or sessions, or map) has no block of that type.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/base/ids.h"
#include "core/kv/state_machine.h"

namespace mneme::kv {

inline constexpr uint32_t kCheckpointVersion = 4;
inline constexpr size_t kCheckpointBlockBytes = 64 * limits::kKiB;  // the last block of a type may be shorter
inline constexpr size_t kMaxCheckpointBlockBytes =
    kCheckpointBlockBytes + limits::kMaxValueBytes + limits::kMaxKeyBytes + 1024;

// Writes the state that the machine has when the writer is constructed, while the machine applies further entries.
//
// Copy on write: before a record or session that is not written yet changes, the writer copies its old value. The
// copies take held_bytes() of memory, in the worst case as much as the whole state. The shard map is copied by the
// constructor.
//
// `machine` must outlive the writer. A machine has at most one writer at a time.
class CheckpointWriter final : private TableObserver, private SessionObserver {
 public:
  // `term`: of the last applied entry. `block_bytes`: the size at which a block is full, if that is to be below
  // kCheckpointBlockBytes.
  CheckpointWriter(StateMachine& machine, Term term, size_t block_bytes = kCheckpointBlockBytes);
  ~CheckpointWriter() override;
  CheckpointWriter(const CheckpointWriter&) = delete;
  CheckpointWriter& operator=(const CheckpointWriter&) = delete;

  // Returns the next bytes of the stream, at most `max_bytes` (from 1); empty at the end of the stream. One call
  // encodes about one block or `max_bytes`, whichever is more.
  std::string next_chunk(size_t max_bytes);
  bool done() const { return phase_ == Phase::kDone && given_ == pending_.size(); }

  LogIndex index() const { return index_; }
  Term term() const { return term_; }
  size_t held_bytes() const { return held_bytes_; }
  // Memory of the output buffer: about one chunk and one block.
  size_t buffer_bytes() const { return pending_.capacity(); }

 private:
  enum class Phase : uint8_t { kRecords, kSessions, kMap, kEnd, kDone };
  struct OldRecord {
    Kind kind;
    int64_t expire_at_ms;
    std::string value;
  };

  void before_change(std::string_view key, const Record* record) override;
  void before_change(SessionId id, const Session* session) override;
  void write_header();
  void write_records();
  void write_sessions();
  void write_map();
  void write_block(uint8_t type, std::string_view payload);
  void stop();

  StateMachine& machine_;
  const size_t block_bytes_;
  LogIndex index_;
  Term term_;
  Phase phase_ = Phase::kRecords;
  uint64_t identity_ = 0;
  uint64_t block_ = 0;
  std::string next_key_;       // records with smaller keys are written
  uint64_t next_session_ = 0;  // sessions with smaller ids are written
  std::string session_block_;  // encoded session items of the next block
  // Old values of unwritten records and sessions that changed since construction; nullopt: did not exist then.
  std::map<std::string, std::optional<OldRecord>, std::less<>> old_records_;
  std::map<uint64_t, std::optional<Session>> old_sessions_;
  std::string map_;  // the shard map, encoded
  size_t map_written_ = 0;
  size_t held_bytes_ = 0;
  std::string pending_;  // output buffer, of which next_chunk() has returned the first given_ bytes
  size_t given_ = 0;
};

// Builds a state machine from the stream of a checkpoint, which may arrive in pieces of any size.
//
// The loader validates the whole stream: a damaged, truncated or mixed-up one gives an error, never a partial state.
class CheckpointLoader {
 public:
  // Both arguments go to the constructor of the StateMachine that is loaded.
  explicit CheckpointLoader(Probes* probes = nullptr, size_t max_sessions = limits::kMaxSessions);

  // kCorrupt: the stream is damaged; kUnsupported: a later build wrote it. After an error, destroy the loader. Buffers
  // at most one incomplete block.
  Result<void> feed(std::string_view bytes);
  // Call after the last byte. Returns the state, whose digest equals that in the header; otherwise kCorrupt.
  Result<std::unique_ptr<StateMachine>> finish() &&;

  // Valid after the header block was fed.
  LogIndex index() const { return machine_->applied(); }
  Term term() const { return term_; }

 private:
  Result<void> take_block(uint8_t type, std::string_view payload);
  Result<void> take_header(std::string_view payload);
  Result<void> take_records(std::string_view payload);
  Result<void> take_sessions(std::string_view payload);
  Result<void> take_map(std::string_view payload);

  std::unique_ptr<StateMachine> machine_;
  Probes* probes_;
  Term term_;
  uint64_t identity_ = 0;
  uint64_t block_ = 0;
  // Of the header, compared with the contents:
  uint64_t records_ = 0;
  uint64_t sessions_ = 0;
  uint64_t digest_ = 0;
  uint64_t map_bytes_ = 0;
  std::string map_;        // received part of the encoded shard map
  uint8_t last_type_ = 0;  // of the last block
  std::string last_key_;   // of the last record
  std::string buffer_;     // the incomplete block
};

}  // namespace mneme::kv
