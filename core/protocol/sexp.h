// Encodes and decodes the S-expression protocol: frames of typed commands, each answered by one frame of replies.
//
// Frame, in both directions:
//
//   offset  bytes
//        0      4  length of the body in bytes, big-endian; at most limits::kMaxSexpFrameBytes, so the first byte is 0
//        4         body: one list, in the syntax of core/protocol/sexp_reader.h
//
// Body of a request: from 0 to kMaxSexpCommands commands, which the node executes in order:
//
//   body     = ( command* )
//   command  = (Set key value)
//            | (Get key)
//            | (Delete key)
//            | (Auth password)           must come first if the node has a password
//            | (Auth user password)
//   key, value, user, password = (String atom) | (Num number)
//   number   = an atom of an optional '-' and decimal digits; must fit into an int32
//
// As in OCaml's sexplib, the first letter of a name may be lower-case: (set ...). The keys (Num 7) and (String 7) are
// the same key. The values (Num 7) and (String 7) differ: Get returns a value with the type that Set gave it.
//
// Body of the answer, with one reply for each command, in the order of the commands:
//
//   body     = ( reply* )
//   reply    = (Save Committed)          Set: the value is durable, and every later Get sees it
//            | (Got key value)           Get
//            | (Deleted key)             Delete: the key existed, and the deletion is durable
//            | (Auth Accepted)           Auth
//            | (Missing key)             Get, Delete: the key does not exist; nothing was changed
//            | (Error atom)              any command: it failed and changed nothing
//            | (Unknown atom)            any command: outcome unknown; it may have been executed, or may still be
//
// `key` has the type that the request gave it. The atom of Error and Unknown is a sentence for people. The node writes
// one space between the elements of a list: ((Save Committed) (Got (Num 7) (String x)) (Error "no such thing"))
//
// Errors in frames:
//   - The body is malformed: the node executes nothing and answers with one reply, ((Error "...")). The next frame is
//     read as usual, because its beginning is known.
//   - The first byte of the length is not 0: the same answer, then the node closes the connection when the client has
//     stopped writing. It does the same if a client that has not given the password sends more than
//     limits::kMaxUnauthenticatedBytes in a frame.
//   - The answer would exceed a frame: the node replaces the replies that do not fit. Got, Missing and Error become a
//     short Error. Deleted becomes an Unknown, because an Error would claim that nothing was changed. Unknown loses its
//     sentence. (Save Committed) and (Auth Accepted) always fit.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/protocol/progress.h"
#include "core/store/limits.h"

namespace mneme::protocol {

inline constexpr size_t kSexpLengthBytes = 4;
inline constexpr size_t kMaxSexpCommands = 64 * 1024;  // in one frame

struct SexpValue {
  enum class Kind : uint8_t { kString, kNum };
  Kind kind = Kind::kString;
  std::string text;  // for kString
  int32_t num = 0;   // for kNum

  static SexpValue string(std::string_view text) { return {Kind::kString, std::string(text), 0}; }
  static SexpValue number(int32_t num) { return {Kind::kNum, {}, num}; }

  // The text, or the number in decimal. Keys are stored in this form, without their type.
  [[nodiscard]] std::string plain() const { return kind == Kind::kString ? text : std::to_string(num); }
  bool operator==(const SexpValue&) const = default;
};

struct SexpCommand {
  enum class Kind : uint8_t { kSet, kGet, kDelete, kAuth };
  Kind kind = Kind::kGet;
  SexpValue key;    // for kAuth: the password
  SexpValue value;  // for kSet; for kAuth: the user, or an empty string
  bool operator==(const SexpCommand&) const = default;
};

struct SexpReply {
  // kSaved: (Save Committed). kAccepted: (Auth Accepted).
  enum class Kind : uint8_t { kSaved, kGot, kDeleted, kMissing, kError, kUnknown, kAccepted };
  Kind kind = Kind::kError;
  SexpValue key;     // for kGot, kDeleted, kMissing
  SexpValue value;   // for kGot
  std::string text;  // for kError and kUnknown: the sentence
  bool operator==(const SexpReply&) const = default;
};

// The result of next_sexp_frame(). `progress` says which of the other fields are set.
struct SexpFrame {
  Progress progress;
  std::string_view body;   // kDone: a view into the received bytes
  size_t consumed = 0;     // kDone: size of the frame; remove it from the buffer when `body` is no longer needed
  size_t need = 0;         // kMore: minimum number of bytes still missing
  std::string_view error;  // kError: the length is invalid; answer with this sentence and close the connection
};
// Finds the frame at the beginning of `bytes`: everything that has arrived, without the frames that the caller has
// removed. Keeps no state between calls.
[[nodiscard]] SexpFrame next_sexp_frame(std::string_view bytes);

// Parses the body of a request. Errors: kInvalid if malformed; kTooLarge if there are more than kMaxSexpCommands, or
// more than an answer of `answer_bytes` has room for. Send the message to the client (put_sexp_error_frame).
[[nodiscard]] Result<std::vector<SexpCommand>> parse_commands(std::string_view body,
                                                              size_t answer_bytes = limits::kMaxSexpFrameBytes);

// Parses the body of an answer. For clients. Errors: as for parse_commands().
[[nodiscard]] Result<std::vector<SexpReply>> parse_sexp_replies(std::string_view body);

// Appends a whole request frame to `out`. For clients. kTooLarge: the commands exceed one frame, and nothing was
// appended.
[[nodiscard]] Result<void> put_sexp_commands(std::string& out, std::span<const SexpCommand> commands);

// Appends one answer frame to a string that the caller owns. Replaces replies that do not fit, as described above.
//
//   SexpReplyWriter writer(out, 2);
//   writer.saved();              // one call for each command, in order
//   writer.error("no such thing");
//   writer.finish();             // fills in the length
//
// Nothing else may change the string before finish().
class SexpReplyWriter {
 public:
  // `commands`: the exact number of replies that will follow. The writer reserves room for a short reply to each.
  // `answer_bytes`: as for parse_commands().
  SexpReplyWriter(std::string& out, size_t commands, size_t answer_bytes = limits::kMaxSexpFrameBytes);

  void saved();
  void accepted();
  void got(const SexpValue& key, const SexpValue& value);
  void deleted(const SexpValue& key);
  void missing(const SexpValue& key);
  void error(std::string_view sentence);
  void unknown(std::string_view sentence);

  // Ends the frame. CHECKs that `commands` replies were written.
  void finish();

 private:
  // Begins the next reply, which has `size` bytes. False: it does not fit, so the caller must write a short one.
  bool begin_reply(size_t size);
  // These write a reply, or the complete short reply `if_too_large` if it does not fit. `value`: null if it has none.
  void put(std::string_view name, const SexpValue& key, const SexpValue* value, std::string_view if_too_large);
  void put(std::string_view name, std::string_view sentence, std::string_view if_too_large);

  std::string& out_;
  size_t begin_;      // offset of the frame in out_
  size_t remaining_;  // replies still to come
  size_t answer_bytes_;
};

// Appends a whole answer frame with one Error, in reply to a malformed frame.
void put_sexp_error_frame(std::string& out, std::string_view sentence);

}  // namespace mneme::protocol
