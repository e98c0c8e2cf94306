#include "core/protocol/request.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/base/bytes.h"
#include "core/base/check.h"
#include "core/base/text.h"
#include "core/protocol/reply.h"
#include "core/protocol/size_errors.h"

namespace mneme::protocol {

namespace {

constexpr size_t kMinArgumentBytes = 6;    // "$0\r\n\r\n"
constexpr size_t kKeptArgs = 256;          // capacity of args_ that a parser keeps between commands
constexpr size_t kKeptInlineBytes = 1024;  // capacity of unquoted_ that a parser keeps between commands

constexpr std::string_view kBadCount = "ERR Protocol error: invalid multibulk length";
constexpr std::string_view kBadLength = "ERR Protocol error: invalid bulk length";
constexpr std::string_view kBigCount = "ERR Protocol error: too big mbulk count string";
constexpr std::string_view kBigLength = "ERR Protocol error: too big bulk count string";
constexpr std::string_view kBigInline = "ERR Protocol error: too big inline request";
constexpr std::string_view kUnbalanced = "ERR Protocol error: unbalanced quotes in request";
constexpr std::string_view kUnauthenticatedCount = "ERR Protocol error: unauthenticated multibulk length";
constexpr std::string_view kUnauthenticatedLength = "ERR Protocol error: unauthenticated bulk length";
constexpr std::string_view kNoLineEnd = "ERR Protocol error: invalid CRLF in request";

// Fast path for a complete header line with at most nine digits. Sets `value` and returns the beginning of the next
// line. Returns null for any other input, which read_header() must then parse.
inline const char* read_plain_length(const char* p, const char* end, uint32_t& value) {
  if (p == end) return nullptr;
  uint32_t digit = static_cast<uint8_t>(*p) - uint32_t{'0'};
  if (digit > 9) return nullptr;
  uint32_t number = digit;
  const char* first = p++;
  if (number != 0) {
    while (p != end && (digit = static_cast<uint8_t>(*p) - uint32_t{'0'}) <= 9) {
      if (p - first == 9) return nullptr;
      number = number * 10 + digit;
      ++p;
    }
  }
  if (end - p < 2 || p[0] != '\r' || p[1] != '\n') return nullptr;
  value = number;
  return p + 2;
}

bool is_space(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

}  // namespace

RequestParser::Line RequestParser::bad(std::string_view sentence) {
  error_ = sentence;
  return Line::kBad;
}

RequestParser::Line RequestParser::oversized(std::string refusal) {
  refusal_ = refusal_text_ = std::move(refusal);
  reuse(args_, kKeptArgs);
  return Line::kOversized;
}

RequestParser::Step RequestParser::failed(size_t consumed) {
  return {.progress = Progress::kError, .consumed = consumed, .error = error_};
}

RequestParser::Step RequestParser::more(std::string_view bytes, size_t consumed) {
  size_t have = bytes.size() - at_;
  size_t want = remaining_ * kMinArgumentBytes;
  if (bulk_ >= 0) want += static_cast<size_t>(bulk_);
  at_ -= consumed;
  if (scanned_ != 0) scanned_ -= consumed;
  origin_ = reinterpret_cast<uintptr_t>(bytes.data() + consumed);
  // kMinArgumentBytes includes the header of the current argument, which has already arrived.
  if (bulk_ >= 0) want -= kMinArgumentBytes - 2;
  return {.progress = Progress::kMore, .consumed = consumed, .need = want > have ? want - have : 1};
}

// Points the arguments decoded so far to the new address of the buffer.
void RequestParser::rebase(std::string_view bytes) {
  for (std::string_view& arg : args_) {
    size_t offset = reinterpret_cast<uintptr_t>(arg.data()) - origin_;
    arg = {bytes.data() + offset, arg.size()};
  }
}

void RequestParser::restart() {
  at_ = scanned_ = remaining_ = 0;
  bulk_ = -1;
  error_.clear();
  refusal_ = {};
  begin_command();
}

void RequestParser::begin_command() {
  total_ = 0;
  reuse(args_, kKeptArgs);
  reuse(unquoted_, kKeptInlineBytes);
}

// Finds the terminator of the line at at_, which must come within kMaxInlineBytes. The result does not depend on how
// much has arrived after the terminator.
RequestParser::Line RequestParser::find_line(std::string_view bytes, char terminator, std::string_view too_big,
                                             size_t& found) {
  size_t from = std::max(at_, scanned_);
  size_t to = std::min(bytes.size(), at_ + limits::kMaxInlineBytes + 1);
  const void* hit = from < to ? std::memchr(bytes.data() + from, terminator, to - from) : nullptr;
  if (hit == nullptr) {
    scanned_ = to;
    return bytes.size() - at_ > limits::kMaxInlineBytes ? bad(too_big) : Line::kPartial;
  }
  found = static_cast<size_t>(static_cast<const char*>(hit) - bytes.data());
  scanned_ = found;
  return Line::kRead;
}

// Reads the header line whose type byte is at at_. Advances at_ to the next line if the result is kRead.
RequestParser::Line RequestParser::read_header(std::string_view bytes, std::string_view too_big,
                                               std::string_view invalid, int64_t& value) {
  size_t end = 0;
  if (Line line = find_line(bytes, '\r', too_big, end); line != Line::kRead) return line;
  if (end + 1 == bytes.size()) return Line::kPartial;
  if (remaining_ != 0 && bytes[at_] != '$') {
    char got = bytes[at_] == '\r' || bytes[at_] == '\n' ? ' ' : bytes[at_];  // an error reply is one line
    return bad(std::string("ERR Protocol error: expected '$', got '") + got + "'");
  }
  auto number = parse_integer(bytes.substr(at_ + 1, end - at_ - 1));
  if (!number) return bad(invalid);
  if (bytes[end + 1] != '\n') return bad(kNoLineEnd);
  value = *number;
  at_ = end + 2;
  scanned_ = 0;
  return Line::kRead;
}

RequestParser::Line RequestParser::read_inline(std::string_view bytes) {
  size_t end = 0;
  if (Line line = find_line(bytes, '\n', kBigInline, end); line != Line::kRead) return line;
  std::string_view line = bytes.substr(at_, end - at_);
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (!split_inline(line)) return bad(kUnbalanced);
  at_ = end + 1;
  scanned_ = 0;
  return Line::kRead;
}

// Splits a line as Valkey does: arguments end at blanks; "..." may contain escapes, '...' only \'; a quote may open and
// close in the middle of an argument.
bool RequestParser::split_inline(std::string_view line) {
  unquoted_.clear();
  unquoted_.reserve(line.size());  // must not reallocate, because args_ has views into it; never outgrows `line`
  size_t i = 0;
  auto at = [&](size_t position) { return position < line.size() ? line[position] : '\0'; };
  while (true) {
    while (i < line.size() && is_space(line[i])) ++i;
    if (i == line.size()) return true;
    size_t begin = unquoted_.size();
    char quote = 0;
    for (; i < line.size(); ++i) {
      char c = line[i];
      if (quote == 0) {
        // As in Redis, vertical tab and form feed are skipped before an argument, but do not end one.
        if (c == ' ' || c == '\n' || c == '\r' || c == '\t') break;
        if (c == '"' || c == '\'') {
          quote = c;
        } else {
          unquoted_ += c;
        }
      } else if (c == quote) {
        quote = 0;
      } else if (quote == '\'') {
        if (c == '\\' && at(i + 1) == '\'') c = line[++i];
        unquoted_ += c;
      } else if (c == '\\' && i + 1 < line.size()) {
        c = line[++i];
        if (c == 'x' && hex_value(at(i + 1)) >= 0 && hex_value(at(i + 2)) >= 0) {
          unquoted_ += static_cast<char>(hex_value(line[i + 1]) * 16 + hex_value(line[i + 2]));
          i += 2;
        } else {
          constexpr std::string_view kFrom = "nrtba", kTo = "\n\r\t\b\a";
          size_t known = kFrom.find(c);
          unquoted_ += known == std::string_view::npos ? c : kTo[known];
        }
      } else {
        unquoted_ += c;
      }
    }
    if (quote != 0) return false;
    args_.emplace_back(unquoted_.data() + begin, unquoted_.size() - begin);
  }
}

// Reads the header of an array at at_, and sets remaining_ to its number of arguments: 0 for an empty or null array.
[[gnu::always_inline]] inline RequestParser::Line RequestParser::read_count(std::string_view bytes) {
  uint32_t plain = 0;
  int64_t count = 0;
  if (const char* after = read_plain_length(bytes.data() + at_ + 1, bytes.data() + bytes.size(), plain)) {
    count = plain;
    at_ = static_cast<size_t>(after - bytes.data());
    scanned_ = 0;
  } else if (Line line = read_header(bytes, kBigCount, kBadCount, count); line != Line::kRead) {
    return line;
  }
  if (count > kMaxSkippedArgs) return bad(kBadCount);
  if (restricted_ && count > static_cast<int64_t>(limits::kMaxUnauthenticatedArgs)) return bad(kUnauthenticatedCount);
  remaining_ = count > 0 ? static_cast<size_t>(count) : 0;
  return remaining_ > bounds.args ? oversized(bounds.too_many_arguments()) : Line::kRead;
}

// Reads the header of the argument at `p`, sets bulk_ to its size, and advances `p` to its first byte. at_ is valid
// only if the result is kPartial or kOversized.
[[gnu::always_inline]] inline RequestParser::Line RequestParser::read_length(std::string_view bytes, const char*& p) {
  const char* const end = bytes.data() + bytes.size();
  uint32_t plain = 0;
  int64_t length = 0;
  const char* after = p != end && *p == '$' ? read_plain_length(p + 1, end, plain) : nullptr;
  if (after != nullptr) [[likely]] {
    length = plain;
    p = after;
    scanned_ = 0;
  } else {
    at_ = static_cast<size_t>(p - bytes.data());
    if (Line line = read_header(bytes, kBigLength, kBadLength, length); line != Line::kRead) return line;
    p = bytes.data() + at_;
  }
  if (length < 0 || length > kMaxSkippedArgumentBytes) return bad(kBadLength);
  if (restricted_ && length > static_cast<int64_t>(limits::kMaxUnauthenticatedBytes))
    return bad(kUnauthenticatedLength);
  total_ += static_cast<size_t>(length);
  bulk_ = length;
  if (total_ <= bounds.bytes) [[likely]]
    return Line::kRead;
  at_ = static_cast<size_t>(p - bytes.data());
  return oversized(static_cast<size_t>(length) > bounds.string_bytes ? bounds.argument_too_long()
                                                                     : bounds.command_too_long());
}

// Consumes the rest of an oversized command from at_ on, as far as it has arrived.
RequestParser::Step RequestParser::skip(std::string_view bytes) {
  for (; remaining_ != 0; --remaining_) {
    if (bulk_ < 0) {
      int64_t length = 0;
      Line line = read_header(bytes, kBigLength, kBadLength, length);
      if (line == Line::kRead && (length < 0 || length > kMaxSkippedArgumentBytes)) line = bad(kBadLength);
      if (line != Line::kRead) return line == Line::kBad ? failed(at_) : more(bytes, at_);
      bulk_ = length;
    }
    const size_t arrived = std::min(static_cast<size_t>(bulk_), bytes.size() - at_);
    at_ += arrived;
    bulk_ -= static_cast<int64_t>(arrived);
    if (bytes.size() - at_ < 2) return more(bytes, at_);
    if (bytes.substr(at_, 2) != "\r\n") {
      bad(kNoLineEnd);
      return failed(at_);
    }
    at_ += 2;
    bulk_ = -1;
  }
  return {.progress = Progress::kDone, .consumed = std::exchange(at_, 0), .error = std::exchange(refusal_, {})};
}

// The result of next() if a line of the command at `begin` was not kRead.
RequestParser::Step RequestParser::stopped(Line line, std::string_view bytes, size_t begin) {
  if (line == Line::kOversized) return skip(bytes);
  return line == Line::kBad ? failed(begin) : more(bytes, begin);
}

RequestParser::Step RequestParser::next(std::string_view bytes) {
  if (!error_.empty()) [[unlikely]]
    return failed(0);
  CHECK(bytes.size() >= at_);
  if (!refusal_.empty()) [[unlikely]]
    return skip(bytes);
  if (remaining_ != 0 && !args_.empty() && origin_ != reinterpret_cast<uintptr_t>(bytes.data())) rebase(bytes);

  size_t begin = 0;  // of the command; what comes before it is consumed
  if (remaining_ == 0) {
    begin_command();
    while (remaining_ == 0) {  // skips empty lines and arrays
      begin = at_;
      if (at_ == bytes.size()) return more(bytes, begin);
      const bool plain_line = bytes[at_] != '*';
      const Line line = plain_line ? read_inline(bytes) : read_count(bytes);
      if (line != Line::kRead) return stopped(line, bytes, begin);
      if (!plain_line || args_.empty()) continue;
      size_t consumed = std::exchange(at_, 0);
      return {.progress = Progress::kDone, .consumed = consumed, .args = args_, .plain_line = true};
    }
  }

  const char* const end = bytes.data() + bytes.size();
  const char* p = bytes.data() + at_;  // instead of at_, which the compiler could not keep in a register
  for (; remaining_ != 0; --remaining_) {
    if (bulk_ < 0) {
      const Line line = read_length(bytes, p);
      if (line != Line::kRead) return stopped(line, bytes, begin);
    }
    if (end - p < bulk_ + 2) {
      at_ = static_cast<size_t>(p - bytes.data());
      return more(bytes, begin);
    }
    if (p[bulk_] != '\r' || p[bulk_ + 1] != '\n') [[unlikely]] {
      bad(kNoLineEnd);
      return failed(begin);
    }
    args_.emplace_back(p, static_cast<size_t>(bulk_));
    p += bulk_ + 2;
    bulk_ = -1;
  }
  at_ = 0;
  return {.progress = Progress::kDone, .consumed = static_cast<size_t>(p - bytes.data()), .args = args_};
}

bool is_http(std::span<const std::string_view> args, bool plain_line) {
  if (equals_ignoring_case(args[0], "post") || equals_ignoring_case(args[0], "host:")) return true;
  // A request line: method, target, version (RFC 9112, section 3).
  if (!plain_line || args.size() != 3 || !args[2].starts_with("HTTP/")) return false;
  const std::string_view target = args[1];
  return target.starts_with('/') || target == "*" || target.find("://") != std::string_view::npos;
}

void put_command(std::string& out, std::span<const std::string_view> args) {
  put_array(out, args.size());
  for (std::string_view arg : args) put_bulk(out, arg);
}

}  // namespace mneme::protocol
