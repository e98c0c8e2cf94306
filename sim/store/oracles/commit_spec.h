// The specification of two-phase commit and barriers (core/kv/locks/two_phase_commit.h), checked after each log entry
// of a shard. The property is "locks". A wrong step fails the run at once, also if no client ever sees its result.
//
// An entry may refuse or defer any of its commands. So most rules say which commands can justify a change of state:
//
//   lock      A key is locked only by a PREPARE that names it, in the shard that has it, and while no barrier stands.
//             A lock id is never given again, not even by a split child; otherwise a late UNLOCK would act twice.
//   unlock    A lock ends only by a COMMIT or UNLOCK for this lock. In a split it follows its key.
//   commit    A commit record comes only from a COMMIT at the primary, in the transaction's round, while the
//             transaction has all its locks. It has exactly the changes for other shards.
//   atomic    A participant applies only committed changes, and never unlocks a key without them.
//   forget    A commit record ends only by FORGET, when all its changes are applied.
//   round     Only RESOLVE ends a round. After it, its transaction has a commit record or can never get one.
//   barrier   A barrier stands from its first command until it is lifted or its time is over, also in a split child.
//             A seal is a barrier that stops writes and has no end.
//   shard     The same holds for a shard lock with LOCK and UNLOCK. It never stands beside locks on keys, and a split
//             child has it, too. Each shard gets all commands of the commit record, and the changes of its own keys.
//   wait-die  No transaction waits for an older one. Timeouts end such a deadlock, so clients would only be slow.
#pragma once

#include <map>
#include <set>

#include "core/kv/locks/commit_state.h"
#include "core/kv/transactions/messages.h"
#include "sim/store/model/shape.h"

namespace mneme::sim {

class CommitSpec {
 public:
  // A shard after an entry.
  struct After {
    const kv::CommitState& commits;
    const kv::ShardState& shard;
    int64_t log_time_ms;
  };

  // Call once for each entry, in the order of its log. If an entry is left out, nothing is judged from then on.
  Violation applied(GroupId group, const raft::Entry& entry, const After& after);
  Violation waits(const kv::TransactionId& transaction, GroupId participant) const;
  bool has_missed_entry() const { return has_missed_entry_; }

 private:
  struct Step;
  using LockName = std::pair<std::string, uint64_t>;  // key and lock id
  // The end of a shard lock.
  struct ShardUnlock {
    kv::TransactionId transaction;
    shard::SlotSet slots;
    shard::SlotRules rules;
    uint64_t changes = 0;  // their hash
  };
  struct Escalation {
    std::string record;
    shard::SlotSet pending = shard::SlotSet::all();  // The slots of the shards that have not applied the record.
  };

  struct Shard {
    LogIndex applied;
    std::map<std::string, kv::Lock, std::less<>> locks;
    uint64_t last_lock_id = 0;
    std::map<uint64_t, kv::Barrier> barriers;
    uint64_t round = 0;
    Seal seal;
    bool has_begun = false;
    std::map<kv::TransactionId, std::vector<LockName>> records;  // each with the locks for which it has changes
    // Changes that participants have applied before this primary showed their record. Its leader can send them while
    // the entry with the COMMIT still waits for a file, so they are judged when the next entry ends.
    std::map<LockName, uint64_t> applied_early;
    std::optional<kv::Lock> shard_lock = {};
    shard::SlotSet slots = {};
    std::vector<ShardUnlock> unlocked_early = {};  // Like `applied_early`, but for shard locks.
  };

  void follow_split(Shard& shard, const Step& step);
  static Violation check_barriers(Shard& shard, Step& step);
  static Violation check_round(const Shard& shard, const Step& step);
  Violation check_commits(Shard& shard, const Step& step);
  Violation check_unlocks(const Shard& shard, const Step& step);
  Violation check_locks(const Shard& shard, const Step& step);
  Violation check_shard_lock(const Shard& shard, const Step& step);
  Violation take_escalation(Shard& primary, const kv::Commit& commit, const std::string& record);
  Violation judge_unlock(const ShardUnlock& unlock);
  Violation check_forgetting(Shard& shard, const Step& step);
  bool is_locked(const LockName& name) const;

  std::map<GroupId, Shard> shards_;
  std::map<LockName, uint64_t> committed_;               // the hashes of changes that are not applied yet
  std::map<kv::TransactionId, Escalation> escalations_;  // Only those that have a commit record.
  // False for a transaction and shard if each of its PREPAREs there has met an older lock.
  std::map<std::pair<kv::TransactionId, GroupId>, bool> may_wait_;
  bool has_missed_entry_ = false;
};

}  // namespace mneme::sim
