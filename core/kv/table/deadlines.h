// Reads the deadlines of a hash's fields. core/kv/stored/deadline_format.h says how they are stored.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "core/kv/pages/field.h"
#include "core/kv/state/value.h"
#include "core/kv/stored/deadline_format.h"
#include "core/kv/table/collection_view.h"

namespace mneme::kv {

// Reads the deadlines of one hash, including those that have passed. Loads, throws and suspends like a CollectionView.
class Deadlines {
 public:
  Deadlines(std::string_view packed, const LargeValue& large, Meter* meter);

  size_t size() const;
  int64_t find(std::string_view name) const;  // Returns 0 if the field has no deadline.
  size_t count_until(int64_t time_ms) const;  // Counts the deadlines up to and including `time_ms`.
  // Visits the deadlines with the ranks [begin, end), the earliest first. `end` may exceed size().
  void visit(size_t begin, size_t end,
             const std::function<void(std::string_view name, int64_t time_ms)>& visitor) const;

 private:
  void spend(size_t name_bytes) const;

  CollectionView packed_;
  LargeValue large_;
};

}  // namespace mneme::kv
