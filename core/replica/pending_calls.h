// The calls that wait at this replica: proposals until their entry is applied, and reads until their read index is.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "core/fiber/sync.h"
#include "core/raft/types.h"
#include "core/replica/call.h"

namespace mneme::replica {

// A call removes itself when it is settled or destroyed.
class PendingCalls final : private Call::Register {
 public:
  explicit PendingCalls(fiber::Scheduler& scheduler) : proposals_settled_(scheduler) {}

  // Adds a call whose batch was proposed as the entry at `position`.
  void add_proposal(Call& call, const raft::LogPosition& position);
  // The call that waits for this entry; null: none.
  Call* find_proposal(const raft::LogPosition& position) const;
  // The oldest proposal; null: none with an index up to `last`.
  Call* first_proposal(LogIndex last) const;
  bool has_proposals() const { return !proposals_.empty(); }
  // Suspends until every proposal is settled.
  void wait_for_proposals() {
    proposals_settled_.wait_until([this] { return proposals_.empty(); });
  }

  // Draws the number by which Raft names a read (raft::Raft::read_index()).
  uint64_t next_context() { return ++contexts_; }
  uint64_t contexts() const { return contexts_; }  // drawn so far
  void add_read(Call& call, uint64_t context);
  // The read's index is known: the call can be answered when `index` is applied.
  void confirm_read(uint64_t context, LogIndex index);
  void fail_read(uint64_t context, std::string_view why);
  // Calls serve(call) for each confirmed read whose index is applied. `serve` settles the call, or returns false to be
  // called again next time.
  template <class F>
  void serve_reads(LogIndex applied, F&& serve) {
    for (size_t i = 0; i < confirmed_.size();) {
      const auto [call, ready_at] = confirmed_[i];
      if (applied < ready_at || !serve(*call)) ++i;  // a settled call has removed itself
    }
  }

  // The other confirmed reads are served before the first one again.
  void rotate_reads() {
    if (!confirmed_.empty()) std::rotate(confirmed_.begin(), confirmed_.begin() + 1, confirmed_.end());
  }

  // Settles all calls: the replica was removed.
  void settle_all(std::string_view proposals, std::string_view reads);

 private:
  struct ConfirmedRead {
    Call* call;
    LogIndex ready_at;
  };
  void forget(Call& call) override;

  std::map<std::pair<LogIndex, Term>, Call*> proposals_;  // by the index and term of their entries
  std::map<uint64_t, Call*> reads_;                       // reads whose read index is not known yet, by context
  std::deque<ConfirmedRead> confirmed_;
  uint64_t contexts_ = 0;
  fiber::Condition proposals_settled_;
};

}  // namespace mneme::replica
