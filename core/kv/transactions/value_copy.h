// What the coordinator of a transaction has fetched of one key in one database.
//
//   ValueCopy value(shift_ms);
//   value.add(excerpt);          // at least one
//   value.install(table, key);   // for each attempt of the unit
//
// In the table, a large value has gaps where no window has reached. So the unit misses there as at a page that is only
// in files, and costs as much in a queue of millions as in a short one.
#pragma once

#include <array>
#include <map>

#include "core/kv/stored/totals.h"
#include "core/kv/transactions/messages.h"

namespace mneme::kv {

class FieldTree;
class Heap;
class Table;
struct HashedKey;
struct Miss;

class ValueCopy {
 public:
  // `shift_ms` is the unit's log time minus the participant's.
  explicit ValueCopy(int64_t shift_ms) : shift_ms_(shift_ms) {}

  // Returns false if the excerpt is malformed, or has another lock id than the earlier ones.
  [[nodiscard]] bool add(Excerpt excerpt);
  bool exists() const { return head_.exists; }
  Kind kind() const { return head_.kind; }
  uint64_t lock_id() const { return head_.lock_id; }
  bool has_changed() const { return has_changed_; }  // True if the key has changed since its WATCH token.
  int64_t shift_ms() const { return shift_ms_; }
  size_t fields() const { return fields_; }  // The number of fields in all windows.

  // Writes the value, or an absent record, in the table's running unit.
  void install(Table& table, const HashedKey& key) const;
  // What the participant must send for this miss.
  WantedPart wanted_for(const Miss& miss, uint8_t database) const;
  // True if so many windows around single fields would have about as many fields as the whole tree.
  bool is_covered_by(Order order, uint64_t windows, uint64_t window_bytes) const;

  // Divides the window of a large value into segments of about `max_bytes`, so that a FETCH can return each, and
  // appends them.
  void divide(WantedPart window, uint64_t max_bytes, std::vector<WantedPart>& segments) const;

 private:
  ElementSums sums_of(Order order) const;
  void shift_head();
  std::string shifted_field(Order order, FieldView field) const;
  void build(FieldTree& tree, Order order, ElementSums sums, Heap& heap) const;

  int64_t shift_ms_;
  bool has_changed_ = false;
  Excerpt head_;                 // without windows; all times are the unit's
  std::vector<Window> windows_;  // In the order of arrival. They may overlap.
  size_t fields_ = 0;
};

}  // namespace mneme::kv
