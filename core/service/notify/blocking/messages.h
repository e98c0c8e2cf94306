// The messages between the node of a blocked client and the leader of its shard (wait_queues.h).
//
// Any of them may be lost or late. That can delay a client, but it cannot lose or repeat an element, because only log
// entries change data. Bodies of the frames, little-endian; a blob is a u32 length and the bytes:
//
//   kWait        waiter u64, group u64, epoch u64, arrival u64, used grant u64, blocked u8, database u8, source u8,
//                count u32, then a key blob and a detail blob for each key
//   kWaitNotice  waiter u64, kind u8, arrival u64, grant u64, leader u64
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/kv/commands/blocking.h"
#include "core/store/ids.h"

namespace mneme::node {

// What a blocking command takes elements from. The values are part of the wire format.
enum class WaitSource : uint8_t { kList, kSortedSet, kStream, kConsumerGroup };

struct AwaitedKey {
  std::string key;
  std::string detail;  // kStream: the id after which entries are wanted. kConsumerGroup: the group's name

  auto operator<=>(const AwaitedKey&) const = default;
};

// Asks for a place in the queues of some keys, or renews it. A request without keys gives up the place.
struct WaitRequest {
  uint64_t waiter = 0;  // unique on the sender
  GroupId group;
  Epoch epoch;
  uint64_t arrival = 0;     // the place that this or an earlier leader has assigned; 0: none yet
  uint64_t used_grant = 0;  // The last grant for which the waiter has made an attempt.
  bool is_blocked = false;  // a leader has answered kQueued before
  uint8_t database = 0;
  WaitSource source = WaitSource::kList;
  uint32_t count = 0;  // elements that one attempt takes at most; 0 for XREAD, which leaves them to others
  std::vector<AwaitedKey> keys;

  void encode(std::string& out) const;
  static Result<WaitRequest> decode(std::string_view body);  // Fails with kCorrupt if the body is malformed.
};

struct WaitNotice {
  enum class Kind : uint8_t {
    kQueued,   // there is nothing for the waiter yet
    kGrant,    // the waiter should make one attempt now
    kRefused,  // the sender does not lead the shard at this epoch, and has forgotten the waiter
  };

  uint64_t waiter = 0;
  Kind kind = Kind::kQueued;
  uint64_t arrival = 0;  // Set with kQueued and kGrant.
  uint64_t grant = 0;    // Set with kGrant.
  NodeId leader;         // Set with kRefused; 0 if unknown.

  void encode(std::string& out) const;
  static Result<WaitNotice> decode(std::string_view body);  // Fails with kCorrupt if the body is malformed.
};

// The words of a read whose reply tells how many elements `awaited` has for a waiter. They refer to `awaited`.
[[nodiscard]] std::vector<std::string_view> counting_read(WaitSource source, const AwaitedKey& awaited);

using kv::is_null_reply;

}  // namespace mneme::node
