// Encodes and decodes the frames that two nodes exchange after the handshake (core/protocol/handshake.h).
//
// Each connection has one purpose, so a snapshot never delays a heartbeat. This file treats bodies as opaque bytes. All
// integers are little-endian. A frame:
//
//   offset  size
//        0     4  n: length of the body, at most limits::kMaxPeerFrameBytes
//        4     1  type
//        5     1  flags: 0
//        6     2  0, reserved
//        8     8  message authentication code of bytes 0 to 7
//       16    16  message authentication code of the body
//       32     n  body, encrypted
//
// Each direction of a connection numbers its frames 0, 1, 2... The number is not sent, but both codes cover it
// (core/protocol/frame_cipher.h), so the receiver detects a frame that was changed, repeated, dropped, reordered or
// copied from another connection. The receiver then closes the connection, because it cannot trust any later byte.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "core/base/error.h"
#include "core/protocol/frame_cipher.h"
#include "core/protocol/progress.h"
#include "core/store/limits.h"

namespace mneme::protocol {

inline constexpr size_t kFrameHeaderBytes = 32;

// Frame types and their bodies. A blob is a u32 length and the bytes. Values are part of the wire format.
enum class FrameType : uint8_t {
  kRaft = 1,          // group u64, generation of the receiving replica u32, the sender's replica::LogTime (ms i64,
                      // begun u64, with `stale` as its highest bit), Raft message
  kForward = 2,       // a client's batch for the leader: request number u64, group u64, batch (core/kv/entries/batch.h)
  kForwardReply = 3,  // the outcome of a kForward, in one or more frames: core/transport/forwarding.cc
  kSnapshotBegin = 4,  // this and the next three: core/transport/snapshots.h
  kSnapshotChunk = 5,
  kSnapshotEnd = 6,
  kSnapshotAck = 7,
  // Number drawn at process start u64, version of the sender's shard map u64, memory flags u8, supported cluster
  // version u32. For core/transport/rollback_watch.h: segment u64 and sequence u64 at which the sender's log ends, 1 if
  // it was rolled back u8, the receiver's previous process u64 and its end. If the map has users: their revision u64.
  // From cluster version 4 on, that revision is always there, and the report of core/transport/sickness.h follows.
  kPing = 8,
  kMap = 9,         // a whole shard map: shard::Map::encode()
  kJoin = 10,       // a new node asks to join: address blob, rack blob
  kJoinReply = 11,  // new node id u64, shard map; or if refused: 0 u64, 1 if a retry may succeed u8, reason
  kMapChange = 12,  // a change of the shard map: shard::Map::encode_change_since()
  // From cluster version 2 on:
  kForwardInTerm = 13,  // a kForward that the receiver may propose only in one term: core/transport/forwarding.cc
  kWait = 14,           // this and the next: core/service/notify/blocking/messages.h
  kWaitNotice = 15,
  kQuestion = 16,  // this and the next: core/transport/broadcast.h
  kAnswer = 17,
  // From cluster version 4 on:
  kForwardPart = 18,    // a part of the batch of a later kForward: core/kv/entries/staging.h
  kForwardAtOnce = 19,  // a kForward of the reads of several clients: core/service/routing/batcher.h
  // From cluster version 6 on:
  kSnapshotPreface = 20,  // a leading part of the body of a long kSnapshotBegin
  kSnapshotEntries = 21,  // log entries for a follower that catches up: core/transport/snapshots.h
};

// Encodes, numbers and encrypts the frames of one direction of one connection. Use one writer for the whole connection.
class PeerFrameWriter {
 public:
  explicit PeerFrameWriter(const FrameKey& key) : cipher_(key) {}

  // Appends a frame that is ready to be sent. The caller must keep the body within limits::kMaxPeerFrameBytes (CHECK).
  void put(std::string& out, FrameType type, std::string_view body);

  // The same in steps, without a copy:
  //   size_t frame = PeerFrameWriter::begin(out);   // leaves room for the header
  //   ...                                           // append the body to `out`
  //   PeerFrameWriter::end(out, frame, type);       // fills in its length and type; more frames may follow
  //   writer.seal(out);                             // once for each frame, in the order in which they are sent
  [[nodiscard]] static size_t begin(std::string& out);
  static void end(std::string& out, size_t frame, FrameType type);
  void seal(std::span<char> whole_frames);

 private:
  FrameCipher cipher_;
  uint64_t number_ = 0;  // of the next frame
};

// Decodes the frames of one direction of one connection, and decrypts them in the caller's read buffer.
//
// Call next() with all received bytes that are not consumed yet. After kDone, drop `consumed` bytes from the buffer
// once the body is no longer needed. The parser reads a body only when the whole frame has arrived, so the cost is
// linear in the length, however the stream is fragmented.
class PeerFrameParser {
 public:
  struct Step {
    Progress progress;
    FrameType type = FrameType::kPing;  // kDone
    std::string_view body;              // kDone
    size_t consumed = 0;                // kDone
    size_t need = 0;                    // kMore: minimum number of bytes still missing
    Error error = {};                   // kError: kTooLarge, kCorrupt or kUnsupported; close the connection
  };

  explicit PeerFrameParser(const FrameKey& key) : cipher_(key) {}

  [[nodiscard]] Step next(std::span<char> unconsumed);
  // The bytes that next() would decrypt, by a header that may not be checked yet; 0 until the whole frame has arrived.
  [[nodiscard]] static size_t whole_body_bytes(std::span<const char> unconsumed);

 private:
  FrameCipher cipher_;
  uint64_t number_ = 0;          // of the next frame
  bool header_checked_ = false;  // the header of the next frame has arrived and its code is correct
};

}  // namespace mneme::protocol
