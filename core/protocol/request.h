// Parses and encodes the commands of Redis clients: RESP arrays of bulk strings, and inline commands.
//
// The parser follows the RESP2 specification. Where the specification is silent, it does what redis-server 7.0 does,
// and was checked against it: number formats, splitting of inline commands, ignored input, exact text of protocol
// errors.
//
// A command with more arguments or bytes than its bounds (size_errors.h) allow is oversized. The parser skips it
// without keeping its bytes and then reports an error. The stream goes on, because many clients read nothing until they
// have written the whole command. These bounds end the stream:
//
//   more than kMaxSkippedArgs arguments             ERR Protocol error: invalid multibulk length
//   an argument exceeds kMaxSkippedArgumentBytes    ERR Protocol error: invalid bulk length
//   an inline command exceeds kMaxInlineBytes       ERR Protocol error: too big inline request
//   an array header exceeds kMaxInlineBytes         ERR Protocol error: too big mbulk count string
//   a bulk string header exceeds kMaxInlineBytes    ERR Protocol error: too big bulk count string
//
// Differences from Redis:
//   - Redis does not check the byte after the CR of a header, nor the two bytes after a bulk string. This parser
//     requires CR LF in both places. Otherwise part of a value could run as a command if a client miscounts a length.
//   - In inline commands a NUL byte is an ordinary byte.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/text.h"
#include "core/protocol/progress.h"
#include "core/protocol/size_errors.h"
#include "core/store/limits.h"

namespace mneme::protocol {

// A header that announces more than this is taken for garbage.
inline constexpr int64_t kMaxSkippedArgs = int64_t{1} << 26;
inline constexpr int64_t kMaxSkippedArgumentBytes = int64_t{1} << 30;

// Decodes commands incrementally, as views into the read buffer of the connection.
//
// The connection calls next() with all received bytes that are not consumed yet, and after every call, whatever the
// progress, drops `consumed` bytes from the front. The bytes of an incomplete command stay in the buffer, unless it is
// oversized. The buffer may move between calls; a move costs one pass over the arguments. The parser scans no byte
// twice, so the cost is linear in the length of a command, however the stream is fragmented. Fragmentation never
// changes the result.
class RequestParser {
 public:
  struct Step {
    Progress progress;
    size_t consumed = 0;
    // kDone: the name of the command and its arguments; empty only if the command was oversized. Valid until the buffer
    // moves or next() is called.
    std::span<const std::string_view> args;
    bool plain_line = false;  // kDone: the client sent an inline command
    // kMore: minimum number of bytes still missing. Use it only to size the next read. Do not allocate this much memory
    // in advance: a client may announce a large argument and never send it.
    size_t need = 0;
    // kError: the error for the client, with its "ERR ". Valid as long as the parser. Send it and close the connection;
    // further calls return the same error. kDone without `args`: the reply to the oversized command.
    std::string_view error;
  };

  RequestParser() = default;
  explicit RequestParser(size_t command_bytes) : bounds{.bytes = command_bytes} {}
  RequestParser(const RequestParser&) = delete;
  RequestParser& operator=(const RequestParser&) = delete;

  CommandBounds bounds;  // may change between calls

  [[nodiscard]] Step next(std::string_view unconsumed);
  // Forgets an incomplete command and an error, for a caller that goes back to the beginning of an earlier command.
  void restart();

  // While `restricted`, a command may have only kMaxUnauthenticatedArgs arguments of kMaxUnauthenticatedBytes each. For
  // clients that have not given the password yet.
  void restrict(bool restricted) { restricted_ = restricted; }
  // Memory that the parser uses for the argument list, in addition to the caller's buffer.
  [[nodiscard]] size_t kept_bytes() const { return args_.capacity() * sizeof(std::string_view); }

 private:
  enum class Line : uint8_t { kRead, kPartial, kBad, kOversized };

  Line read_header(std::string_view bytes, std::string_view too_big, std::string_view invalid, int64_t& value);
  Line find_line(std::string_view bytes, char terminator, std::string_view too_big, size_t& found);
  Line read_inline(std::string_view bytes);
  Line read_count(std::string_view bytes);
  Line read_length(std::string_view bytes, const char*& p);
  bool split_inline(std::string_view line);
  void begin_command();
  void rebase(std::string_view bytes);
  Line bad(std::string_view sentence);
  Line oversized(std::string refusal);
  Step skip(std::string_view bytes);
  Step stopped(Line line, std::string_view bytes, size_t begin);
  Step more(std::string_view bytes, size_t consumed);
  Step failed(size_t consumed);

  // Offsets count from the front of the unconsumed bytes.
  size_t at_ = 0;         // next byte to decode
  size_t scanned_ = 0;    // the line at at_ has no terminator before this offset
  size_t remaining_ = 0;  // arguments still to come; 0: between commands
  size_t total_ = 0;      // size of all arguments of this command that were announced so far
  bool restricted_ = false;
  int64_t bulk_ = -1;                   // size of the argument that begins at at_; -1: its header is still to come
  uintptr_t origin_ = 0;                // address of the unconsumed bytes when args_ was last valid; see rebase()
  std::vector<std::string_view> args_;  // arguments decoded so far; views into the caller's buffer or unquoted_
  std::string unquoted_;                // arguments of an inline command, without quotes and escapes
  std::string error_;                   // the error that ended the stream; empty: none
  // The reply to the oversized command that is being skipped; empty: there is none. While it is, bulk_ counts only the
  // bytes of the argument that are not skipped yet.
  std::string_view refusal_;
  std::string refusal_text_;
};

// True if a command is the beginning of an HTTP request. A web page can make a browser send one to this port, with
// commands in its body, so the caller must close the connection. `POST` and `Host:` are never Redis commands. A line
// such as `GET /path HTTP/1.1` counts only as an inline command, because in an array the words may be keys and values.
[[nodiscard]] bool is_http(std::span<const std::string_view> args, bool plain_line);

// Appends a command as a client sends it, a RESP array of bulk strings, to a string that the caller owns.
void put_command(std::string& out, std::span<const std::string_view> args);
inline void put_command(std::string& out, std::initializer_list<std::string_view> args) {
  put_command(out, std::span(args.begin(), args.size()));
}

}  // namespace mneme::protocol
