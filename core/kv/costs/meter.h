// Measures the work of a unit and the bytes that it holds, and stops a unit that exceeds its budget.
//
//   const Meter::Attempt attempt(meter, {.budget = budget, .slow_work = tuning.slow_work});
//   try {
//     meter.spend(work);      // the table, the views of collections and the commands
//     meter.hold(bytes);
//     meter.check();          // where the unit can be undone
//   } catch (const Meter::Stop&) {
//   }
//   if (meter.exceeded() != Meter::Limit::kNone) ...   // undo the unit, and reply with an error
//
// Determinism. The meter gets logical sizes (work.h), never what is cached. So an attempt without a miss exceeds the
// same limit on all replicas. Work that not all replicas do, such as a transaction's reads, is set aside: it counts for
// pauses, but not against the budget.
//
// Long values. A long string, a flat collection or a part of a paged value counts, and stays in memory, from its first
// use until the unit ends. So a unit loads each of them once at most, and loading needs no price.
//
// Pauses. In a lane (lane.h), check() lets other fibers run from time to time. Outside a lane it stops the attempt
// after `slow_work`, so that the unit can restart in a lane.
#pragma once

#include <algorithm>
#include <cstdint>
#include <forward_list>
#include <set>
#include <string>

#include "core/kv/costs/lane.h"
#include "core/kv/costs/page_account.h"
#include "core/kv/costs/value_set.h"
#include "core/kv/replies/refusal.h"

namespace mneme::kv {

// The maximum that one unit has been charged since an observer cleared these figures. They decide nothing; tests/greedy
// compares them with what the node has allocated.
struct LargestCharges {
  uint64_t unit_bytes = 0;   // Charged against the budget of a unit.
  uint64_t reply_bytes = 0;  // Charged against the bound of a reply, while a command builds it.
};

class Meter {
 public:
  static constexpr uint64_t kNoLimit = UINT64_MAX / 4;  // Low enough that a sum of a few does not overflow.

  struct Budget {
    uint64_t work = kNoLimit;
    uint64_t bytes = kNoLimit;
    // A unit may do this much work, and more for each byte that it holds, up to `work`. So only a unit with much data
    // can keep a node with much memory busy for long.
    uint64_t base_work = kNoLimit;
  };
  enum class Limit : uint8_t { kNone, kWork, kBytes };
  struct Stop {};

  struct Terms {
    Budget budget;
    uint64_t slow_work = kNoLimit;  // Outside a lane, the attempt is stopped after this much work.
    Lane* lane = nullptr;
    uint64_t pause_work = kNoLimit;  // The work between two pauses in the lane.
  };
  // The terms hold while this object exists. Without one, the meter never stops or suspends its caller.
  class Attempt {
   public:
    Attempt(Meter& meter, const Terms& terms) : meter_(meter) { meter_.begin(terms); }
    ~Attempt() { meter_.begin({}); }
    Attempt(const Attempt&) = delete;
    Attempt& operator=(const Attempt&) = delete;

   private:
    Meter& meter_;
  };
  // While this object exists, work and values are set aside, and have a budget of their own, of which `earlier_work` is
  // used. work() and exceeded() are about that budget meanwhile. Call check() first.
  class Aside {
   public:
    Aside(Meter& meter, uint64_t earlier_work);
    ~Aside();
    Aside(const Aside&) = delete;
    Aside& operator=(const Aside&) = delete;

   private:
    Meter& meter_;
    uint64_t work_;  // The unit's own work, which the destructor restores.
    uint64_t allowed_work_;
  };

  // Work. The bounds of cluster version 3 on scripts and single commands (priced()) decide what old logs do. So work
  // has a `price` for these bounds, and work that this version did not know is `unpriced`.
  void spend(uint64_t work, uint64_t price) {
    total_ += work;
    priced_ += price;
  }
  void spend(uint64_t work) { spend(work, work); }
  void spend_unpriced(uint64_t work) { total_ += work; }
  // Work that is set aside. May pause, but never throws.
  void spend_aside(uint64_t work);
  // The opposite: counts against the budget, but takes no time. For work that a cache may have saved.
  void charge(uint64_t work);

  // The attempt has no budget from now on, but still pauses or needs a lane.
  void lift_budget();

  // These charge memory. hold() counts written bytes until the unit ends; `bytes` may be negative. reserve() counts
  // until end_command(). borrow() checks that a temporary fits, and adds nothing to the total.
  void hold(int64_t bytes) {
    written_ += static_cast<uint64_t>(bytes);
    borrow(0);
  }
  void reserve(uint64_t bytes) {
    reserved_ += bytes;
    borrow(0);
  }
  void borrow(uint64_t bytes);
  // The value of a key must be in memory until end_command(); if it is long, or after keep(), until the unit ends.
  struct Key {
    uint64_t hash;
    uint64_t space;
    uint64_t id() const { return hash + space; }
  };
  void use(Key key, uint64_t bytes, bool is_large);
  void keep(Key key, uint64_t bytes);
  // These account for paged values. The count_ functions return the count before the call.
  uint64_t count_lookup() { return page_account().lookups++; }
  uint64_t count_pass() { return page_account().passes++; }
  bool note_pass(uint64_t id) { return page_account().add(id, 0); }  // Returns false if `id` was noted before.
  void keep_pages(uint64_t id, uint64_t bytes) {
    if (page_account().add(id, bytes)) borrow(0);
  }
  // Reserves `bytes`, calls check(), and returns an empty string of that capacity, which lasts until end_command().
  std::string& make_buffer(uint64_t bytes);
  void end_command();
  void move_kept_to(ValueSet& values) { values.take(kept_); }  // Call this when the unit has ended.

  // Throws Stop if a limit is exceeded, or if the attempt needs a lane. In a lane it may suspend, and throws what the
  // lane does.
  void check() {
    if (total_ >= check_at_) stop_or_pause();
  }

  // Announces future work. Throws Stop at once if the attempt would need a lane before that work ends, so that no work
  // is wasted. Never suspends.
  void expect(uint64_t work) {
    if (terms_.lane != nullptr || total_ + work < pause_at_) return;
    check_at_ = pause_at_ = total_;
    throw Stop();
  }
  // Counts work against the budget before it begins, and may throw like expect(). The work must then count its own time
  // with spend_aside(), as it goes.
  void prepay(uint64_t work) {
    expect(work);
    spend(0, work);
    charge(work);
  }
  Limit exceeded() const {
    if (has_too_many_bytes_) return Limit::kBytes;
    return work() > allowed_work_ ? Limit::kWork : Limit::kNone;
  }
  // The refusal for the exceeded limit. Valid only if exceeded() is not kNone.
  Refusal overrun() const {
    return has_too_many_bytes_ ? Refusal{Refusal::kOverMemory, terms_.budget.bytes}
                               : Refusal{Refusal::kOverWork, allowed_work_};
  }
  bool has_budget() const { return terms_.budget.base_work != kNoLimit; }
  Budget allowed() const { return {allowed_work_, terms_.budget.bytes}; }  // The allowed work may still grow.
  Lane* lane() const { return terms_.lane; }                               // Null if the table has no unit in a lane.
  uint64_t work() const { return total_ - begun_; }  // The attempt's work, without what was set aside.
  // Tells successive attempts in a lane apart. Returns 0 outside a lane.
  uint16_t lane_number() const { return terms_.lane != nullptr ? lane_number_ : 0; }
  bool needs_lane() const { return terms_.lane == nullptr && total_ >= pause_at_; }
  uint64_t written() const { return written_; }
  uint64_t borrowed() const { return borrowed_; }  // The largest temporary of the current command.
  // These two only grow. total() has all work, so it differs between replicas.
  uint64_t total() const { return total_; }
  uint64_t priced() const { return priced_; }

  // `charges` outlives the meter.
  void report_to(LargestCharges& charges) { charges_ = &charges; }
  void report_reply(uint64_t bytes) {
    if (charges_ != nullptr) charges_->reply_bytes = std::max(charges_->reply_bytes, bytes);
  }

  // In a lane, protects a key from eviction until end_command(), because the command may have pointers to it.
  void pin(uint64_t key_hash) {
    if (terms_.lane != nullptr) pinned_.insert(key_hash);
  }
  // True for pinned keys. Also true for the unit's long values while they fit into its budget, or without a budget into
  // `room`.
  bool is_pinned(Key key, uint64_t room) const;

 private:
  void begin(const Terms& terms);
  PageAccount& page_account() { return is_aside_ ? pages_aside_ : pages_; }
  uint64_t held() const { return written_ + kept_.bytes(); }
  void plan_check();
  void pause();
  void stop_or_pause();

  Terms terms_;
  LargestCharges* charges_ = nullptr;
  uint64_t total_ = 0;
  uint64_t priced_ = 0;
  uint64_t allowed_work_ = kNoLimit;
  // Values of total_:
  // The start of the attempt. Moves with the work that is set aside or charged, and may wrap around.
  uint64_t begun_ = 0;
  uint64_t paused_at_ = 0;        // The last pause of any attempt.
  uint64_t pause_at_ = kNoLimit;  // The next pause. Outside a lane, the point at which the attempt is too slow.
  uint64_t check_at_ = kNoLimit;

  bool is_aside_ = false;
  bool has_too_many_bytes_ = false;
  uint64_t written_ = 0;
  ValueSet kept_;
  ValueSet kept_aside_;
  PageAccount pages_;
  PageAccount pages_aside_;
  uint16_t lane_number_ = 1;  // Always odd, so never 0.
  // The state of the current command:
  uint64_t reserved_ = 0;
  uint64_t borrowed_ = 0;
  uint64_t last_used_ = 0;
  std::set<uint64_t> pinned_;
  std::forward_list<std::string> buffers_;
};

}  // namespace mneme::kv
