// Parses untrusted replies: ReplyParser finds where a reply ends, parse_reply() returns its content.
//
// RESP2 and RESP3 are accepted; attributes and streamed replies are errors (core/protocol/reply.h lists the types).
// Bounds of a reply: limits::kMaxScriptReplyBytes in total, kMaxReplyDepth nested aggregates, limits::kMaxInlineBytes a
// line.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/protocol/progress.h"

namespace mneme::protocol {

inline constexpr size_t kMaxReplyDepth = 32;
inline constexpr size_t kMaxReplyElements = 1024 * 1024;  // in one Reply tree, all levels together

// Finds the end of each reply in a stream. The cost is linear in the length, however the stream is fragmented.
//
// Call next() with all received bytes that are not consumed yet. After kDone, drop `length` bytes.
class ReplyParser {
 public:
  enum class Dialect : uint8_t {
    kAny,        // any reply of a RESP2 or RESP3 server
    kCanonical,  // the form of core/protocol/reply.h: the RESP2 null `$-1` is an error
  };
  struct Step {
    Progress progress;
    size_t length = 0;  // kDone: size of the whole reply in bytes
    size_t need = 0;    // kMore: minimum number of bytes still missing
    Error error = {};   // kError: kInvalid; do not call next() again
  };

  explicit ReplyParser(Dialect dialect = Dialect::kAny) : dialect_(dialect) {}

  [[nodiscard]] Step next(std::string_view unconsumed);

 private:
  Step read_line(std::string_view bytes, std::string_view& line);
  Step read_piece(std::string_view bytes);
  Step read_blob(std::string_view bytes);
  Step enter(std::string_view type, int64_t elements);

  Dialect dialect_;
  // Offsets count from the front of the unconsumed bytes.
  size_t at_ = 0;          // next byte to decode
  size_t scanned_ = 0;     // the line at at_ has no CR before this offset
  size_t blob_ = 0;        // end of the blob that is being received, with its CR LF; 0: none
  size_t depth_ = 0;       // number of open aggregates
  bool in_pairs_ = false;  // the innermost one is a list of pairs, which has only scalars
  std::array<uint64_t, kMaxReplyDepth + 1> missing_{};  // elements still to come at each depth
};

// Length of the first reply in `bytes`, which must be canonical and complete; otherwise kInvalid. Replies from other
// nodes must pass this check before downgrade() or to_resp3() reads them.
[[nodiscard]] Result<size_t> reply_length(std::string_view bytes);

struct Reply {
  enum class Kind : uint8_t {
    kSimple,     // text
    kError,      // text, with the error prefix; also for blob errors
    kInteger,    // integer
    kBulk,       // text
    kNull,       // RESP3 null, RESP2 null bulk and null array
    kBoolean,    // integer, 0 or 1
    kDouble,     // text, not converted
    kBigNumber,  // text
    kVerbatim,   // text, without the "txt:"
    kArray,      // elements
    kMap,        // elements: key, value, key, value
    kSet,        // elements
    kPush,       // elements
  };
  Kind kind = Kind::kNull;
  int64_t integer = 0;
  std::string text;
  std::vector<Reply> elements;

  bool operator==(const Reply&) const = default;
};

// Parses `bytes`, which must be exactly one reply. Errors: kInvalid if malformed, incomplete or followed by other
// bytes; kTooLarge if the reply has more than kMaxReplyElements.
[[nodiscard]] Result<Reply> parse_reply(std::string_view bytes);

}  // namespace mneme::protocol
