#include "core/kv/stored/scan_cursor.h"

#include <bit>
#include <optional>

#include "core/base/hash.h"
#include "core/kv/rows/scan_options.h"
#include "core/kv/stored/layout.h"

namespace mneme::kv {

namespace {

constexpr unsigned kCursorBits = 53;
constexpr unsigned kCursorCheckBits = 13;
static_assert(std::countr_zero(kSlots) + kScanPositionBits + kCursorCheckBits == kCursorBits);

}  // namespace

uint64_t number_of(ScanCursor cursor, uint64_t layout) {
  if (cursor.slot == kSlots) return 0;
  const uint64_t fields = uint64_t{cursor.slot} << kScanPositionBits | cursor.position;
  return fields << kCursorCheckBits | ((mix(fields) >> (64 - kCursorCheckBits)) + layout) % (1U << kCursorCheckBits);
}

Result<ScanCursor> parse_scan_cursor(std::string_view text, uint64_t layout) {
  const std::optional<uint64_t> number = parse_cursor(text);
  if (!number) return fail(ErrorCode::kInvalid, "ERR invalid cursor");
  if (*number >> kCursorBits != 0)
    return fail(ErrorCode::kInvalid,
                "ERR invalid cursor: cursors are below 2^53, except those from nodes of earlier releases; start the "
                "scan again with 0");
  const uint64_t fields = *number >> kCursorCheckBits;
  const ScanCursor cursor{.slot = static_cast<uint16_t>(fields >> kScanPositionBits),
                          .position = static_cast<uint32_t>(fields % kScanPositions)};
  return number_of(cursor, layout) == *number ? cursor : ScanCursor();
}

}  // namespace mneme::kv
