// The limits of cross-shard transactions, and their part of the node's memory account.
//
//   TransactionMemory::Share share(memory);
//   share.wait(is_large, budget);     // before the first lock
//   if (!share.hold(bytes, budget)) ...  // unlock, and begin again as a large transaction
//
// A short command may move megabytes, which are copied several times on their way. Small transactions reserve that from
// the account. One large transaction at a time may exceed it, up to the limits, and begins only while the node has few
// commit records of any coordinator. No transaction waits for this memory while it has locks.
#pragma once

#include <optional>

#include "core/replica/storage.h"
#include "core/service/transactions/key_queues.h"

namespace mneme::node {

class TransactionMemory {
 public:
  // All references outlive this object.
  TransactionMemory(Env& env, replica::Storage& storage);

  size_t max_changed_bytes() const;
  size_t max_fetched_bytes() const;
  size_t max_keys() const;
  size_t small_bytes() const;  // The max bytes that a small transaction may fetch, write and return.

  class Share {
   public:
    explicit Share(TransactionMemory& all)
        : all_(all), reserved_(all.storage_.account, replica::Consumer::kTransactions) {}
    ~Share();
    Share(const Share&) = delete;
    Share& operator=(const Share&) = delete;

    // Suspends. The progress of earlier transactions counts for the budget. Returns false if the time is over.
    [[nodiscard]] bool wait(bool is_large, RequestBudget& budget);
    // These do not suspend. They return false if the transaction is large, and another large one is open.
    [[nodiscard]] bool hold(size_t bytes, RequestBudget& budget);
    [[nodiscard]] bool enlarge(RequestBudget& budget);
    void pass_time() const {  // Notes that the large transaction has made progress.
      if (large_place_) large_place_->pass_time();
    }
    bool is_large() const { return large_place_.has_value(); }

   private:
    TransactionMemory& all_;
    replica::MemoryAccount::Reservation reserved_;
    std::optional<KeyQueues::Place> large_place_;
  };

 private:
  bool has_too_many_records() const { return storage_.pressure.is_too_high_to_commit(env_.tuning); }

  Env& env_;
  replica::Storage& storage_;
  KeyQueues queues_;  // one for large transactions, and one for small ones that wait for room
  fiber::Condition freed_;
  size_t large_bytes_ = 0;  // The memory of the open large transaction.
};

}  // namespace mneme::node
