#include "core/service/scan_cursor.h"

#include <bit>
#include <charconv>
#include <optional>

#include "core/base/hash.h"
#include "core/kv/stored/layout.h"

namespace mneme::node {

namespace {

constexpr unsigned kCursorBits = 53;
constexpr unsigned kCursorCheckBits = 13;
static_assert(std::countr_zero(kSlots) + kv::kScanPositionBits + kCursorCheckBits == kCursorBits);

// Parses a number as Redis does with strtoul: a minus sign negates modulo 2^64, a NUL ends the text, "" is 0.
std::optional<uint64_t> parse_like_strtoul(std::string_view text) {
  text = text.substr(0, text.find('\0'));
  if (text.empty()) return 0;
  const bool negative = text.starts_with('-');
  if (negative || text.starts_with('+')) text.remove_prefix(1);
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return negative ? -number : number;
}

}  // namespace

uint64_t number_of(ScanCursor cursor) {
  if (cursor.slot == kSlots) return 0;
  const uint64_t fields = uint64_t{cursor.slot} << kv::kScanPositionBits | cursor.position;
  return fields << kCursorCheckBits | mix(fields) >> (64 - kCursorCheckBits);
}

Result<ScanCursor> parse_scan_cursor(std::string_view text) {
  const std::optional<uint64_t> number = parse_like_strtoul(text);
  if (!number) return fail(ErrorCode::kInvalid, "ERR invalid cursor");
  if (*number >> kCursorBits != 0)
    return fail(ErrorCode::kInvalid,
                "ERR invalid cursor: cursors are below 2^53, except those from nodes of earlier releases; start the "
                "scan again with 0");
  const uint64_t fields = *number >> kCursorCheckBits;
  const ScanCursor cursor{.slot = static_cast<uint16_t>(fields >> kv::kScanPositionBits),
                          .position = static_cast<uint32_t>(fields % kv::kScanPositions)};
  return number_of(cursor) == *number ? cursor : ScanCursor();
}

}  // namespace mneme::node
