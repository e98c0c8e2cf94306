// Encodes replies in the canonical form, which is RESP3 with four additions, into a string that the caller owns.
//
// The state machine, the session table and the frames between nodes use only this form. Each client connection
// translates it to the protocol of the client (core/protocol/resp.h, sexp.h).
//
// The source is the RESP3 specification 1.0 (redis/redis-specifications). One addition is the null array `*-1\r\n` of
// RESP2, which Redis sends for an aborted EXEC and for COMMAND INFO of an unknown command. RESP3 has only one null, so
// without the addition a RESP2 client would receive `$-1\r\n` instead. A null array may be nested like any reply.
// The second is the list of pairs of scalars, which Redis sends flat in RESP2 and nested in RESP3. The third is the
// map of XREAD, whose pairs are nested in RESP2. The fourth has two unrelated replies, one for each version.
//
//   type         canonical        in RESP2                        in RESP3
//   simple       +text            same                            same
//   error        -PREFIX text     same                            same
//   integer      :7               same                            same
//   bulk         $3 bytes         same                            same
//   array        *n elements      same                            same
//   null         _                $-1                             same
//   null array   *-1              same                            _
//   boolean      #t #f            :1 :0                           same
//   double       ,1.5 ,inf ,-inf  bulk                            same
//   big number   (123             bulk                            same
//   map          %n pairs         *2n                             same
//   pairs        &n pairs         *2n                             *n, and *2 before each pair
//   nested map   @n pairs         *n, and *2 before each pair     %n
//   versions     ^2 two replies   the first                       the second
//   set, push    ~n >n elements   *n                              same
//   verbatim     =n txt:bytes     bulk, without "txt:"            same
//   blob error   !n bytes         error, CR and LF become blanks  same
//
// Attributes (|) and streamed replies ($?, *?) are not supported.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/store/limits.h"

namespace mneme::protocol {

inline void put_header(std::string& out, char type, int64_t number) {
  char buffer[24];
  buffer[0] = type;
  auto end = std::to_chars(buffer + 1, buffer + sizeof buffer, number).ptr;
  *end++ = '\r';
  *end++ = '\n';
  out.append(buffer, end);
}

inline void put_ok(std::string& out) { out += "+OK\r\n"; }
// The text of put_simple and put_error must not contain CR or LF.
inline void put_simple(std::string& out, std::string_view text) { ((out += '+') += text) += "\r\n"; }
// `text` begins with the error prefix: "ERR syntax error".
inline void put_error(std::string& out, std::string_view text) { ((out += '-') += text) += "\r\n"; }
inline void put_integer(std::string& out, int64_t number) { put_header(out, ':', number); }
inline void put_bulk(std::string& out, std::string_view bytes) {
  // A reply with one value needs one allocation.
  if (out.empty() && bytes.size() > out.capacity()) out.reserve(bytes.size() + 16);
  // Doubling would take three times the longest reply at its last step. Pages that stay unused cost no memory.
  constexpr size_t kLongestReply = limits::kMaxReplyBytes + limits::kMaxCommandBytes;
  if (out.size() > limits::kMaxCommandBytes && out.capacity() <= kLongestReply / 2) out.reserve(kLongestReply);
  put_header(out, '$', static_cast<int64_t>(bytes.size()));
  (out += bytes) += "\r\n";
}
// After the first of so many elements, which begins at `begin`. Growing by doubling would copy the reply once more.
inline void expect_alike(std::string& out, size_t begin, size_t elements) {
  out.reserve(begin + std::min((out.size() - begin) * elements, 64 * limits::kKiB));
}
inline void put_null(std::string& out) { out += "_\r\n"; }
inline void put_null_array(std::string& out) { out += "*-1\r\n"; }
// `text` is the number as it is printed: "1.5", "inf".
inline void put_double(std::string& out, std::string_view text) { ((out += ',') += text) += "\r\n"; }
// `format` has three letters: "txt" or "mkd".
inline void put_verbatim(std::string& out, std::string_view format, std::string_view text) {
  put_header(out, '=', static_cast<int64_t>(format.size() + 1 + text.size()));
  (((out += format) += ':') += text) += "\r\n";
}
// The functions below write only a header. The caller then appends `size` elements.
inline void put_array(std::string& out, size_t size) { put_header(out, '*', static_cast<int64_t>(size)); }
inline void put_set(std::string& out, size_t size) { put_header(out, '~', static_cast<int64_t>(size)); }
inline void put_push(std::string& out, size_t size) { put_header(out, '>', static_cast<int64_t>(size)); }
// The caller then appends `pairs` keys, each followed by its value.
inline void put_map(std::string& out, size_t pairs) { put_header(out, '%', static_cast<int64_t>(pairs)); }
// The caller then appends the reply for RESP2, and the one for RESP3.
inline void put_versions(std::string& out) { out += "^2\r\n"; }
inline void put_nested_map(std::string& out, size_t pairs) { put_header(out, '@', static_cast<int64_t>(pairs)); }
inline void put_pairs(std::string& out, size_t pairs) { put_header(out, '&', static_cast<int64_t>(pairs)); }

}  // namespace mneme::protocol
