// What a shard knows of loans (loan.h): as a lender its locks, and as a home its round and its debts. Replicated state.
//
// Checkpoints store it in the entries kLoanEntries (stored/layout.h). Little-endian; a blob has a u32 length:
//
//   last grant u64, newest age u64
//   number of locks u32. Each: key blob, loan (home, round, coordinator, number; u64 each), age u64, grant u64,
//                              time i64
//   number of reservations u32. Each: key blob, age u64, end i64
//   number of barriers u32. Each: id u64, end i64, whether it stops writes u8
//   round u64
//   number of debts u32. Each: loan, a blob with its Repayments (messages.h)
#pragma once

#include <map>
#include <memory>
#include <string>

#include "core/kv/locks/locks.h"

namespace mneme::kv {

class LoanState {
 public:
  // The changes of a committed loan that other shards may still lack, as encoded Repayments.
  using Debts = std::map<LoanId, std::shared_ptr<const std::string>>;

  Locks locks;

  uint64_t round() const { return round_; }
  const Debts& debts() const { return debts_; }
  void add_debt(const LoanId& loan, std::string repayments);
  void forget(const LoanId& loan);
  // Returns whether the loan has a debt. If not, it has none from now on.
  bool resolve(const LoanId& loan);

  uint64_t digest() const;  // 0 if the shard has never had a loan or a barrier
  std::string encoded() const;
  [[nodiscard]] bool decode(std::string_view bytes);  // into a new object

 private:
  uint64_t round_ = 0;
  Debts debts_;
  uint64_t debts_digest_ = 0;
};

}  // namespace mneme::kv
