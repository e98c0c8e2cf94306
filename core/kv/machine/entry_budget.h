// The budget that all units of one log entry share. Units beyond it are deferred, and the client's node sends them
// again, so the entries of other clients come between.
//
//   if (budget.is_used_up()) ...           // refuse the unit with kDeferred
//   const Meter::Attempt attempt(meter, {budget.of_unit()});
//   budget.add_unit(meter, true);          // or add_overrun()
//
// The budget is used up after Tuning::entry_work. It is also used up once the units have used several long values that
// take an eighth of the memory: the cache may not hold them all, and then each further unit loads one of them again.
// That rule would cut every pipeline over two large collections into sub-batches. So the bound is all of the memory if
// the leader had the values in its cache. All replicas decide alike. Entries without Rules::unit_budgets have no
// limits.
//
// With Rules::shared_units, a client's units begin only if those of earlier clients have used hardly any of the bounds
// that hold for a whole entry, such as that on replies.
//
// Followers skip reads, so reads cannot be deferred. Instead all reads of an entry, with their loading, share the
// budget of one unit.
#pragma once

#include "core/kv/entries/batch.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

class EntryBudget {
 public:
  EntryBudget(const BatchHeader& header, const Table& table);  // the table outlives the budget

  const Meter::Budget& of_unit() const { return unit_; }
  bool is_used_up() const { return work_ > max_work_ || has_values(max_bytes_); }
  // Counts a unit that has stayed within its own budget.
  void add_unit(Meter& meter, bool counts_work) {
    work_ += counts_work ? meter.work() : 0;
    meter.move_kept_to(values_);
  }
  void add_overrun() { work_ = max_work_ + 1; }
  void add_replies(size_t bytes) { reply_bytes_ += bytes; }
  void exclude_other_clients() { is_shared_ = false; }
  void begin_next_client();

  // The rest differs between replicas.
  uint64_t read_work() const { return read_work_; }
  void note_reads(uint64_t read_work);  // Call this after a unit, with read_work() plus the work of the unit's reads.
  bool has_many_values() const { return has_values(unit_.bytes / kUncachedShare); }
  bool has_loaded_little() const {
    return table_->loading_work - loading_before_entry_ < values_.bytes() / kUncachedShare;
  }
  // True if the table has the keys that the batch names in memory, except for a small share of `memory`.
  static bool names_cached_values(std::string_view payload, const Table& table, uint64_t memory);

 private:
  static constexpr uint64_t kUncachedShare = 8;

  bool has_values(uint64_t bytes) const { return values_.size() > 1 && values_.bytes() > bytes; }

  const Table* table_;
  Meter::Budget unit_;
  uint64_t max_work_ = Meter::kNoLimit;
  uint64_t max_bytes_ = Meter::kNoLimit;
  uint64_t work_ = 0;
  size_t reply_bytes_ = 0;
  bool is_shared_ = true;
  ValueSet values_;
  uint64_t read_work_ = 0;
  // Values of Table::loading_work:
  uint64_t loading_before_entry_;
  uint64_t loading_before_unit_;
};

}  // namespace mneme::kv
