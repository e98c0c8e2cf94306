#include "core/service/transactions/transaction_memory.h"

#include <algorithm>

#include "core/base/check.h"

namespace mneme::node {

namespace {

constexpr uint64_t kLargeQueue = 0;
constexpr uint64_t kSmallQueue = 1;
constexpr Duration kEndlessStall = 24h;  // nobody overtakes in these queues
constexpr size_t kCopiesOfChanges = 4;   // in the result, the commit record, its entry and the UNLOCK
// A transaction may write this much on all but the smallest nodes.
constexpr size_t kUsualChangedBytes = 32 * limits::kMiB;

}  // namespace

TransactionMemory::TransactionMemory(Env& env, replica::Storage& storage)
    : env_(env), storage_(storage), queues_(env), freed_(env.scheduler) {
  storage.account.watch(replica::Consumer::kTransactions,
                        [this] { return large_bytes_ + storage_.pressure.recorded_bytes(); });
}

// Each node may get the commit records of all coordinators at once, so the smallest budget counts.
size_t TransactionMemory::max_changed_bytes() const {
  const size_t usual = std::min<size_t>(kUsualChangedBytes, storage_.read_budget.bytes / 4);
  return std::min(env_.tuning.commit_bytes,
                  std::max(usual, storage_.budgets.smallest() / 15));  // With 1 GiB, this admits the longest value.
}

size_t TransactionMemory::max_fetched_bytes() const {
  return std::min<size_t>(env_.tuning.fetched_bytes, storage_.read_budget.bytes / 4);
}

// Several steps go through all keys without a pause. With more keys, they would delay heartbeats until elections begin.
size_t TransactionMemory::max_keys() const {
  constexpr size_t kBudgetOfKey = 4 * limits::kKiB;
  const size_t affordable = storage_.budgets.smallest() / kBudgetOfKey;
  return std::min(env_.tuning.locked_keys, std::max(affordable, limits::kMaxCommandArgs));
}

size_t TransactionMemory::small_bytes() const { return max_changed_bytes() / 32; }

TransactionMemory::Share::~Share() {
  if (large_place_ && large_place_->is_first()) {  // The place is not first if its fiber was cancelled while it waited.
    large_place_->pass_time();
    all_.large_bytes_ = 0;
  }
  all_.freed_.notify_one();
}

bool TransactionMemory::Share::wait(bool is_large, RequestBudget& budget) {
  // No transaction waits for memory while it has some.
  CHECK(!large_place_);
  CHECK(reserved_.bytes() == 0);
  if (is_large) {
    large_place_.emplace(all_.queues_, std::vector{kLargeQueue}, budget).wait(kEndlessStall);
    if (!large_place_->is_first()) large_place_.reset();
    CHECK(!large_place_ || all_.large_bytes_ == 0);
    // The primary would refuse the COMMIT, while the transaction holds its locks and its copies.
    while (large_place_ && all_.has_too_many_records())
      if (!budget.retry()) return false;
    return large_place_.has_value();
  }
  const size_t bytes = std::min(all_.small_bytes() / 32, all_.storage_.account.budget / 512);
  if (all_.queues_.length(kSmallQueue) == 0 && reserved_.try_resize(bytes)) return true;
  KeyQueues::Place place(all_.queues_, {kSmallQueue}, budget);
  place.wait(kEndlessStall);
  if (!all_.freed_.wait_until(all_.env_.clock.timers(), budget.deadline(), [&] { return reserved_.try_resize(bytes); }))
    return false;
  place.pass_time();
  return true;
}

bool TransactionMemory::Share::enlarge(RequestBudget& budget) {
  if (!large_place_ && all_.queues_.length(kLargeQueue) == 0 && !all_.has_too_many_records())
    large_place_.emplace(all_.queues_, std::vector{kLargeQueue}, budget);
  return large_place_.has_value();
}

bool TransactionMemory::Share::hold(size_t bytes, RequestBudget& budget) {
  const size_t with_copies = kCopiesOfChanges * bytes;
  if (!large_place_ && bytes <= all_.small_bytes() && reserved_.try_resize(std::max(with_copies, reserved_.bytes())))
    return true;
  if (!enlarge(budget)) return false;
  CHECK(large_place_->is_first());  // one large transaction at a time
  all_.large_bytes_ = with_copies;
  all_.storage_.ask_for_review();  // so that the cache makes room
  return true;
}

}  // namespace mneme::node
