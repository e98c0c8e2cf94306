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
// Pauses. In a lane (lane.h), check() lets other fibers run from time to time. Outside a lane it stops the attempt
// after `slow_work`, so that the unit can restart in a lane.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "core/kv/lane.h"

namespace mneme::kv {

class Meter {
 public:
  static constexpr uint64_t kNoLimit = UINT64_MAX / 4;  // a sum of a few does not overflow

  struct Budget {
    uint64_t work = kNoLimit;
    uint64_t bytes = kNoLimit;
  };
  enum class Limit : uint8_t { kNone, kWork, kBytes };
  struct Stop {};

  struct Terms {
    Budget budget;
    uint64_t slow_work = kNoLimit;  // outside a lane
    Lane* lane = nullptr;
    uint64_t pause_work = kNoLimit;  // between two pauses in the lane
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
  // While this object exists, all work is set aside, and has a limit of its own. exceeded() forgets it afterwards.
  // Call check() first.
  class Aside {
   public:
    Aside(Meter& meter, uint64_t most_work);
    ~Aside();
    Aside(const Aside&) = delete;
    Aside& operator=(const Aside&) = delete;
    uint64_t work() const { return meter_.work() - work_; }  // so far

   private:
    Meter& meter_;
    uint64_t work_;  // of the unit
  };

  // Work. The bounds of cluster version 3 on scripts and single commands (priced()) decide what old logs do, so work
  // that this version did not know is `unpriced`.
  void spend(uint64_t work) {
    priced_ += work;
    total_ += work;
  }
  void spend_unpriced(uint64_t work) { total_ += work; }
  // Work that is set aside. May pause, but never throws.
  void spend_aside(uint64_t work);

  // Bytes. hold(): until the unit ends; may be negative. borrow(): a temporary of the command, which is not remembered.
  void hold(int64_t bytes) {
    held_ += static_cast<uint64_t>(bytes);
    borrow(0);
  }
  void borrow(uint64_t bytes) {
    if (held_ + used_ + bytes > terms_.budget.bytes) exceed_bytes();
  }
  // The value of a key must be in memory until end_command(); after keep(), until the unit ends. A long one counts only
  // once.
  struct Key {
    uint64_t hash;
    uint64_t space;
  };
  void use(Key key, uint64_t bytes, bool is_large);
  void keep(Key key, uint64_t bytes);
  void end_command();

  // Throws Stop if a limit is exceeded, or if the attempt needs a lane. In a lane it may suspend, and throws what the
  // lane does.
  void check() {
    if (total_ >= check_at_) stop_or_pause();
  }

  Limit exceeded() const {
    return !has_too_many_bytes_ ? total_ > work_end_ ? Limit::kWork : Limit::kNone : Limit::kBytes;
  }
  const Budget& budget() const { return terms_.budget; }
  Lane* lane() const { return terms_.lane; }         // null: the table has no unit in a lane
  uint64_t work() const { return total_ - begun_; }  // of the attempt, without what was set aside
  uint64_t held() const { return held_; }
  // These two only grow. total() has all work, so it differs between replicas.
  uint64_t total() const { return total_; }
  uint64_t priced() const { return priced_; }

  // In a lane: the keys that the current command may have pointers to, so they must not be evicted.
  void pin(uint64_t key_hash) {
    if (terms_.lane != nullptr) pinned_.insert(key_hash);
  }
  bool is_pinned(uint64_t key_hash) const { return pinned_.contains(key_hash); }

 private:
  void begin(const Terms& terms);
  void exceed_bytes();
  void plan_check();
  void pause();
  void stop_or_pause();

  Terms terms_;
  uint64_t total_ = 0;
  uint64_t priced_ = 0;
  // Values of total_:
  uint64_t begun_ = 0;  // moves with the work that is set aside
  uint64_t work_end_ = kNoLimit;
  uint64_t paused_at_ = 0;        // in any attempt, because each read of a transaction is one
  uint64_t pause_at_ = kNoLimit;  // outside a lane: the attempt is too slow
  uint64_t check_at_ = kNoLimit;

  uint64_t held_ = 0;
  uint64_t used_ = 0;  // by the current command
  bool has_too_many_bytes_ = false;
  // By hash plus space:
  std::map<uint64_t, uint64_t> used_keys_;  // the long ones, with their share of used_
  std::set<uint64_t> kept_keys_;
  uint64_t last_used_ = 0;
  std::set<uint64_t> pinned_;
};

}  // namespace mneme::kv
