// Names the messages of one committed unit, so that its replicas learn whether these were sent.
//
// The messages of a transaction or script travel with its reply, and the client's node sends them. That node may die
// first, or never get the reply. So every replica notes a pending delivery when it applies the unit, and the client's
// node sends the receipt behind the messages (core/service/notify/pubsub/pending_deliveries.h).
#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "core/base/bytes.h"
#include "core/store/ids.h"

namespace mneme::replica {

// A place in a shard's log: the nth event or command of an entry. Encoded: index u64, nth u32.
struct LogPlace {
  LogIndex index;
  uint32_t nth = 0;

  static LogPlace end_of(LogIndex index) { return {index, UINT32_MAX}; }
  auto operator<=>(const LogPlace&) const = default;

  void encode(std::string& out) const {
    Writer(out).id(index);
    Writer(out).u32(nth);
  }
  static LogPlace decode(Reader& in) { return {in.id<LogIndex>(), in.u32()}; }
};

// Encoded: group u64, place, parts u32, is_lost u8. Check Reader::ok() after decode().
struct Receipt {
  GroupId group;  // 0 means that there is no receipt.
  LogPlace place;
  uint32_t parts = 1;    // the units that have shared a cross-shard commit and published; each has this receipt
  bool is_lost = false;  // some of the messages were dropped for lack of memory

  explicit operator bool() const { return group.value != 0; }

  void encode(std::string& out) const {
    Writer(out).id(group);
    place.encode(out);
    Writer(out).u32(parts);
    Writer(out).u8(is_lost ? 1 : 0);
  }
  static Receipt decode(Reader& in) { return {in.id<GroupId>(), LogPlace::decode(in), in.u32(), in.u8() != 0}; }
};

}  // namespace mneme::replica
