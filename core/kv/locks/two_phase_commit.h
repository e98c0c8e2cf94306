// Two-phase commit lets a unit use keys of several shards. The client's node, the coordinator, locks all keys of the
// unit, runs the unit on copies, and commits the result with one log entry at the primary, the shard of its first key:
//
//   coordinator                 participants, among them the primary
//   PREPARE keys, FETCH    ->   each locks its keys, also absent ones, and replies with excerpts of their values
//   runs the unit; locks or fetches more until nothing is missing
//   COMMIT changes         ->   the primary applies its own changes, and keeps the others in a commit record
//   UNLOCK changes         ->   each other participant applies its changes, and unlocks
//   FORGET                 ->   the primary drops the commit record
//
// In this protocol, a transaction is one attempt of any such unit, also of a single command. Locks and commit records
// are replicated state (commit_state.h). The rules:
//
// 1. Commands stop at a lock, and so does the PREPARE of another transaction.
// 2. A participant never unlocks on a timeout. If the coordinator is gone, the participant sends RESOLVE to the
//    primary. Unless the transaction has committed, this entry ends the primary's round, and COMMIT is refused in any
//    round but the transaction's own.
// 3. A coordinator unlocks keys unchanged only while no COMMIT of their transaction can be in a log.
// 4. A change is applied only under the lock id for which it was computed, because a delayed PREPARE can lock the key
//    again.
// 5. The primary's leader resends the changes of a commit record until each owner of its keys has confirmed them. In a
//    split, locks follow their keys and commit records stay with the parent, so each command checks its slots.
// 6. A transaction waits only for younger ones (wait-die). Otherwise it unlocks all keys, and begins again with the
//    same age.
// 7. A unit that is about all keys, or needs too many locks, *escalates*: it unlocks its keys, and begins again with
//    the same age. It then locks every shard whole, or else none, so it never waits with a lock. The meta group is its
//    primary, because any other one could freeze all shards by losing its quorum. A split child inherits the lock, so
//    UNLOCK names the slots for which it is meant.
//
// core/kv/transactions has the messages and the participants' part, and core/service/transactions the coordinator.
// docs/internals/TRANSACTIONS.md gives the reasons.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/bytes.h"
#include "core/store/ids.h"

namespace mneme::kv {

struct TransactionId {
  GroupId primary;
  uint64_t round = 0;  // The primary's round, as the coordinator knew it before the first PREPARE.
  NodeId coordinator;
  uint64_t number = 0;  // unique on the coordinator

  auto operator<=>(const TransactionId&) const = default;
  void encode(std::string& out) const {
    Writer writer(out);
    writer.id(primary);
    writer.u64(round);
    writer.id(coordinator);
    writer.u64(number);
  }
  static TransactionId decode(Reader& in) { return {in.id<GroupId>(), in.u64(), in.id<NodeId>(), in.u64()}; }
};

// Orders the units that want the same key; a lower age is older. Ages are Lamport timestamps, so no clock decides.
using Age = uint64_t;
inline constexpr Age kAgeOfPlainCommand = 0;  // A plain command holds no lock, so it may always go first.

// A script's TIME follows the clock of another shard only if that clock is at most this far ahead. Otherwise one wrong
// wall clock could stop TIME on all shards for hours.
inline constexpr int64_t kMaxScriptTimeLeadMs = 1000;

}  // namespace mneme::kv
