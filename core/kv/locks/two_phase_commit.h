// Loans let a unit use keys of several shards. The client's node, the coordinator, borrows all keys of the unit, runs
// the unit on copies, and commits the result with one log entry at the unit's home, the shard of its first key:
//
//   coordinator                 lenders, among them the home
//   LEND keys, FETCH       ->   each locks its keys, also absent ones, and replies with excerpts of their values
//   runs the unit (private_run.h); borrows or fetches more until nothing is missing
//   RUN changes            ->   the home commits, applies its own changes, and keeps the others as a debt
//   RETURN changes         ->   each other lender applies its changes, and unlocks
//   PAID                   ->   the home drops the debt
//
// Locks and debts are replicated state (state.h). The rules:
//
// 1. Commands stop at a lock, and so does the LEND of another loan.
// 2. A lender never unlocks on a timeout. If the coordinator is gone, the lender sends RESOLVE to the home. Unless the
//    loan has committed, this entry ends the home's round, and RUN is refused in any round but the loan's own.
// 3. A coordinator returns keys unchanged only while no RUN of their loan can be in a log.
// 4. A change is applied only to the grant for which it was computed, because a delayed LEND can lock the key again.
// 5. The home's leader resends a debt until each owner of its keys has confirmed it. In a split, locks follow their
//    keys and debts stay with the parent, so each command checks its slots.
// 6. A loan waits only for younger ones. Otherwise it returns all keys, and begins again with the same age.
//
// core/service/loans has the coordinator and the leaders' part. docs/internals/LOANS.md gives the reasons.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/bytes.h"
#include "core/base/ids.h"

namespace mneme::kv {

struct LoanId {
  GroupId home;
  uint64_t round = 0;  // of the home, as the coordinator knew it before the first LEND
  NodeId coordinator;
  uint64_t number = 0;  // unique on the coordinator

  auto operator<=>(const LoanId&) const = default;
  void encode(std::string& out) const {
    Writer writer(out);
    writer.id(home);
    writer.u64(round);
    writer.id(coordinator);
    writer.u64(number);
  }
  static LoanId decode(Reader& in) { return {in.id<GroupId>(), in.u64(), in.id<NodeId>(), in.u64()}; }
};

// Orders the units that want the same key; a lower age is older. Ages are Lamport timestamps, so no clock decides.
using Age = uint64_t;
inline constexpr Age kAgeOfPlainCommand = 0;  // such a command holds no lock, so it may always go first

}  // namespace mneme::kv
