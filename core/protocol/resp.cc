#include "core/protocol/resp.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/base/check.h"
#include "core/base/text.h"

namespace mneme::protocol {

namespace {

// One scalar reply, or the header of an aggregate; the elements of an aggregate are pieces of their own.
struct Piece {
  int64_t number = 0;           // length of $ = !, number of elements or pairs of * % & @ ~ >
  std::string_view text;        // the bytes of a blob; otherwise the line without its type byte
  const char* after = nullptr;  // where the next piece begins
};

Piece read_piece(const char* p, const char* end) {
  auto size = static_cast<size_t>(end - p);
  const auto* line_end = static_cast<const char*>(std::memchr(p, '\n', size));
  CHECK(line_end != nullptr);
  CHECK(line_end - p >= 2);
  Piece piece{.text = {p + 1, line_end - 1}, .after = line_end + 1};
  switch (*p) {
    case '$':
    case '=':
    case '!': {
      auto length = parse_integer(piece.text);
      CHECK(length.has_value());
      CHECK(*length >= 0);
      CHECK(*length <= end - piece.after - 2);
      piece.number = *length;
      piece.text = {piece.after, static_cast<size_t>(*length)};
      piece.after += *length + 2;
      return piece;
    }
    case '*':
    case '%':
    case '&':
    case '@':
    case '^':
    case '~':
    case '>': {
      auto count = parse_integer(piece.text);
      CHECK(count.has_value());
      piece.number = *count;
      return piece;
    }
    default: return piece;
  }
}

// Skips bulk strings of less than 100 bytes, of which most long replies consist.
const char* after_short_bulks(const char* p, const char* end) {
  while (end - p >= 6 && p[0] == '$' && is_digit(p[1])) {
    const bool has_two_digits = is_digit(p[2]);
    const int size = has_two_digits ? 7 + (p[1] - '0') * 10 + (p[2] - '0') : 6 + (p[1] - '0');
    if (p[has_two_digits ? 3 : 2] != '\r' || size > end - p) break;
    p += size;
  }
  return p;
}

void put_error_line(std::string& out, std::string_view text) {
  size_t at = out.size();
  put_error(out, text);
  auto from = out.begin() + static_cast<ptrdiff_t>(at);
  std::replace_if(
      from, out.end() - 2, [](char c) { return c == '\r' || c == '\n'; }, ' ');
}

// The end of so many replies.
const char* after_replies(int64_t count, const char* p, const char* end) {
  for (; count > 0; --count) {
    const Piece piece = read_piece(p, end);
    if (*p == '*' || *p == '~' || *p == '>' || *p == '^') count += std::max<int64_t>(piece.number, 0);
    if (*p == '%' || *p == '&' || *p == '@') count += 2 * piece.number;
    p = piece.after;
  }
  return p;
}

// Translates the content of a nested map, which begins at `p`, and returns its end.
const char* downgrade_nested_map(int64_t pairs, const char* p, const char* end, std::string& out) {
  put_header(out, '*', pairs);
  for (; pairs > 0; --pairs) {
    const char* const pair = p;
    p = after_replies(2, p, end);
    put_array(out, 2);
    downgrade({pair, p}, out);
  }
  return p;
}

// A string that grows takes up to three times its size, so a long translation gets its room at once.
void reserve_translation(std::string_view canonical, std::string& out) {
  constexpr size_t kLongBytes = 65'536;
  constexpr size_t kGrowthOfDouble = 6;  // into a bulk string, or into a pair
  if (canonical.size() < kLongBytes) return;
  size_t bytes = canonical.size() + canonical.size() / 64;
  if (canonical[0] != '$')
    for (size_t at = canonical.find(','); at != std::string_view::npos; at = canonical.find(',', at + 1))
      bytes += at > 0 && canonical[at - 1] == '\n' ? kGrowthOfDouble : 0;
  out.reserve(out.size() + bytes);
}

}  // namespace

bool is_version_neutral(std::string_view canonical) {
  constexpr int kMaxPieces = 128;  // more are copied faster than they are parsed twice
  const char* p = canonical.data();
  const char* const end = p + canonical.size();
  for (int pieces = 0; p != end && pieces < kMaxPieces && (*p == '$' || (*p == '*' && p[1] != '-')); ++pieces)
    p = read_piece(p, end).after;
  return p == end;
}

void downgrade(std::string_view canonical, std::string& out) {
  reserve_translation(canonical, out);
  const char* p = canonical.data();
  const char* const end = p + canonical.size();
  const char* copied = p;
  while ((p = after_short_bulks(p, end)) != end) {
    char type = *p;
    Piece piece = read_piece(p, end);
    if (type == '$' || type == '+' || type == '-' || type == ':' || type == '*') {
      p = piece.after;
      continue;
    }
    out.append(copied, p);
    copied = p = piece.after;
    switch (type) {
      case '_': out += "$-1\r\n"; break;
      case '#': out += piece.text == "t" ? ":1\r\n" : ":0\r\n"; break;
      case ',':
      case '(': put_bulk(out, piece.text); break;
      case '&':
      case '%': put_header(out, '*', piece.number * 2); break;
      case '@': copied = p = downgrade_nested_map(piece.number, p, end, out); break;
      case '^':
        p = after_replies(1, p, end);
        downgrade({piece.after, p}, out);
        copied = p = after_replies(1, p, end);
        break;
      case '~':
      case '>': put_header(out, '*', piece.number); break;
      case '=': put_bulk(out, piece.text.substr(std::min<size_t>(4, piece.text.size()))); break;
      case '!': put_error_line(out, piece.text); break;
      default: CHECK(false && "a type that no canonical reply has");
    }
  }
  out.append(copied, end);
}

void to_resp3(std::string_view canonical, std::string& out) {
  reserve_translation(canonical, out);
  // Without these bytes there is no null array, list of pairs, nested map or pair of versions. If they occur, they may
  // also be part of a bulk string, so parse.
  if (canonical.find("*-1\r\n") == std::string_view::npos && !canonical.contains('&') && !canonical.contains('@') &&
      !canonical.contains('^')) {
    out += canonical;
    return;
  }
  const char* p = canonical.data();
  const char* const end = p + canonical.size();
  const char* copied = p;
  int64_t paired = 0;  // elements that are left of a list of pairs
  while (p != end) {
    char type = *p;
    Piece piece = read_piece(p, end);
    if (paired > 0 && paired-- % 2 == 0) {
      out.append(std::exchange(copied, p), p);
      put_array(out, 2);
    }
    if (type == '&') {
      out.append(copied, p);
      put_header(out, '*', piece.number);
      copied = piece.after;
      paired = 2 * piece.number;
    } else if (type == '@') {
      out.append(copied, p) += '%';
      copied = p + 1;
    } else if (type == '^') {
      out.append(copied, p);
      copied = piece.after = after_replies(1, piece.after, end);
    } else if (type == '*' && piece.number < 0) {
      out.append(copied, p);
      out += "_\r\n";
      copied = piece.after;
    }
    p = piece.after;
  }
  out.append(copied, end);
}

}  // namespace mneme::protocol
