// What a shard knows of two-phase commit (two_phase_commit.h): as a participant its locks, and as a primary its round
// and its commit records. Replicated state.
//
// Checkpoints store it in the entries kCommitEntries (stored/layout.h). Little-endian; a blob has a u32 length:
//
//   last lock id u64, newest age u64
//   number of locks u32. Each: key blob, transaction (primary, round, coordinator, number; u64 each), age u64,
//                              lock id u64, time i64
//   number of reservations u32. Each: key blob, age u64, end i64
//   number of barriers u32. Each: id u64, end i64, whether it stops writes u8
//   round u64
//   number of commit records u32. Each: transaction, a blob with its CommitRecord (messages.h)
//   the CommandOrder, once it has had a command or if more follows
//   only if Locks::has_escalation(): whether the shard is locked u8, and if so that lock with an empty key; the age
//   u64, begin i64 and end i64 of the claim, or zeros; the end of the cooldown after a shard lock i64
#pragma once

#include <map>
#include <memory>
#include <string>

#include "core/kv/locks/command_order.h"
#include "core/kv/locks/locks.h"

namespace mneme::kv {

class CommitState {
 public:
  // The changes of a committed transaction that other shards may still lack, as an encoded CommitRecord.
  using CommitRecords = std::map<TransactionId, std::shared_ptr<const std::string>>;

  Locks locks;
  CommandOrder order;

  uint64_t round() const { return round_; }
  const CommitRecords& records() const { return records_; }
  size_t record_bytes() const { return record_bytes_; }
  void add_record(const TransactionId& transaction, std::string releases);
  void forget(const TransactionId& transaction);
  // Returns whether the transaction has a commit record. If not, ends its round, so that it can never commit.
  bool resolve(const TransactionId& transaction);

  uint64_t digest() const;  // 0 if the shard has never had a transaction or a barrier
  std::string encoded() const;
  [[nodiscard]] bool decode(std::string_view bytes);  // Call this on a new object.

 private:
  uint64_t round_ = 0;
  CommitRecords records_;
  uint64_t records_digest_ = 0;
  size_t record_bytes_ = 0;
};

}  // namespace mneme::kv
