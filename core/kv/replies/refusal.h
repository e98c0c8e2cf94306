// Why a command has no reply of its own, as a value.
//
// A refusal travels beside the replies, from the shard to the client's node. Code decides by the Reason, never by the
// text of a reply, because a script can return any text. put_refusal() makes the error for the client.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace mneme::kv {

struct Refusal {
  // Nodes send these numbers to each other, so add new ones at the end. In the comments, "Has" introduces the meaning
  // of Refusal::number and then of second_number.
  enum Reason : uint8_t {
    kNone,
    // The router handles these three, so no client sees them.
    kDeferred,          // Left to a later batch, because earlier commands took long or must be repeated.
    kLocked,            // Has the lock's id (0 for a barrier), and 1 if it is a shard lock.
    kNeedsOtherShards,  // The unit needs a key or a script of another shard.

    kWrongShard,
    kCrossSlot,
    kOverWork,        // Has the limit (meter.h).
    kOverMemory,      // Has the limit in bytes.
    kOverLockedKeys,  // Has the limit of a cross-shard transaction.
    kDiskFull,
    kUnknownSession,    // Has the session id.
    kAcknowledged,      // Has the sequence number and the session id.
    kSessionFull,       // Has the session id.
    kReplyNotKept,      // Answers a retry. Unlike with all other reasons, the command has had its effect.
    kOverFetchedBytes,  // Has the limit of a cross-shard transaction.
    kOverCommitRecord,  // Has the limit of a cross-shard transaction.
    kRestoring,         // the shard has only a part of a backup (stored/restore_mark.h)
  };
  static constexpr Reason kLastReason = kRestoring;

  Reason reason = kNone;
  uint64_t number = 0;
  uint64_t second_number = 0;

  bool operator==(const Refusal&) const = default;
  explicit operator bool() const { return reason != kNone; }
  bool is(Reason other) const { return reason == other; }
  // The router must wait for a lock, or run the unit as a cross-shard transaction.
  bool is_blocker() const { return is(kLocked) || is(kNeedsOtherShards); }
  bool is_over_budget() const { return is(kOverWork) || is(kOverMemory); }
  bool is_of_session() const {
    return is(kUnknownSession) || is(kAcknowledged) || is(kSessionFull) || is(kReplyNotKept);
  }
};

// The error message for a reason, without RESP framing, and with {} for each number.
[[nodiscard]] std::string_view error_message_pattern(Refusal::Reason reason);
[[nodiscard]] std::string error_message_of(const Refusal& refusal);
// Appends the error message as a RESP error.
void put_refusal(std::string& out, const Refusal& refusal);

}  // namespace mneme::kv
