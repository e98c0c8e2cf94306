// Encodes and decodes Raft messages between nodes, and the log entries in them.
//
// All numbers are little-endian. A message, version 1:
//
//   offset size
//        0    1  version, 1
//        1    1  type (MessageType)
//        2    1  flags: 1 reject, 2 suspect, 4 transfer, 8 quiesce; others must be 0
//        3    1  must be 0
//        4    8  from
//       12    8  to
//       20    8  term
//       28   16  log: index, term
//       44   16  hint: index, term
//       60    8  commit
//       68    8  round
//       76    4  number of entries
//       80       the entries, to the end of the message
//
// An entry:
//
//   offset size
//        0    8  term
//        8    8  index
//       16    1  kind (EntryKind)
//       17    1  flags, must be 0
//       18    4  payload length
//       22       payload
//
// Newer flags and types are sent only if their Config option is on: `quiesce` needs may_quiesce, kReadIndex needs
// follower_reads. Turn such an option on only when all members run a build that can decode them.
//
// Decoding checks every count and length against the size of the input before using it. It does not check the meaning
// of a message, for example whether the entries are consecutive or the sender is known: Raft::step() does.
#pragma once

#include <string>
#include <string_view>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/raft/types.h"

namespace mneme::raft {

inline constexpr size_t kEntryHeaderBytes = 8 + 8 + 1 + 1 + 4;
inline constexpr size_t kMessageHeaderBytes = 80;

inline size_t encoded_size(const Entry& entry) { return kEntryHeaderBytes + entry.payload_bytes(); }

// Append the encoded form to `out`. The payload of a kNoop entry is left out.
void encode(const Message& message, std::string& out);
void encode_entry(const Entry& entry, std::string& out);

// `bytes` must be exactly one message. kUnsupported: a version, type, kind or flag of a newer build. kTooLarge: over
// limits::kMaxPeerFrameBytes or kMaxEntryBytes. kCorrupt: anything else that is malformed.
Result<Message> decode(std::string_view bytes);
// Reads one entry and advances `reader`, whose position is unspecified after an error. Errors as for decode().
Result<Entry> decode_entry(Reader& reader);

}  // namespace mneme::raft
