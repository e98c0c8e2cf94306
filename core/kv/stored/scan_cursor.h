// The cursor of SCAN: a number that holds the whole state of a scan, so every node can continue any scan.
//
//   bits     content
//   39..52   slot: the scan has returned the keys of all lower slots
//   13..38   scan position (core/kv/stored/layout.h): in the slot's shard, the scan has returned the keys at lower
//            positions
//    0..12   check bits, a hash of the other two fields plus the number of the layout (core/shard/layout.h).
//            So after a reshard a scan begins again; otherwise it would skip keys
//
// A cursor is below 2^53, because node-redis 4 and other clients keep it in a double. Nodes of earlier releases make
// random cursors of 63 bits. The check bits keep such a number from passing as a position, which would skip keys.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/error.h"

namespace mneme::kv {

struct ScanCursor {
  uint16_t slot = 0;  // kSlots: the scan is complete
  uint32_t position = 0;

  bool operator==(const ScanCursor&) const = default;
};

// The number for the client; 0 if the scan is complete.
[[nodiscard]] uint64_t number_of(ScanCursor cursor, uint64_t layout = 0);

// Parses a client's cursor. A number with wrong check bits gives the beginning of a scan, as 0 does, because Redis
// accepts any number too. Fails with kInvalid if the text is no number, or 2^53 or more; the message is the text of an
// error reply.
Result<ScanCursor> parse_scan_cursor(std::string_view text, uint64_t layout = 0);

}  // namespace mneme::kv
