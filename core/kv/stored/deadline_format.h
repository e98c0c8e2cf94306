// The deadlines of a hash's fields: the log times at which they expire. Part of the formats of files.
//
// The fields are stored as in any hash, and the deadlines beside them. So the first deadline of a huge hash takes no
// more time than any other write, and a hash without deadlines pays nothing. A time is 8 bytes, big-endian.
//
//   packed   the fields; an entry (name, time) for each deadline, by time and name; the length of those entries, u32;
//            FieldTimes
//   large    a second tree, in Order::kByValue, with two items for each deadline:
//              (name, time)              these come first, so their ranks count the deadlines up to any time
//              (name, position, time)    the position is 2^63 plus half the number of the field's FieldKey
//
// A field is invisible from its deadline on. Table::sweep() removes it later, with a bounded effort in each entry.
#pragma once

#include <string>
#include <string_view>

#include "core/kv/stored/field_key.h"

namespace mneme::kv {

// The two parts of a packed value. Only a timed hash has the second.
struct PackedHash {
  std::string_view fields;
  std::string_view deadlines;

  static bool is_valid(const Value& timed_hash);
  static PackedHash of(const Value& value) {
    return is_timed(value.kind) ? split(value.bytes) : PackedHash{value.bytes};
  }
  // The bytes of a timed hash with `count` fields.
  std::string joined(size_t count) const;

 private:
  static PackedHash split(std::string_view bytes);
};

// The values of the two items of a deadline.
class DeadlineItems {
 public:
  DeadlineItems(std::string_view name, int64_t deadline_ms);

  FieldView by_time() const { return {name_, {bytes_ + 8, 8}}; }
  FieldView by_name() const { return {name_, {bytes_, 16}}; }
  static FieldKey key_of_item(FieldView item) { return key_of(Type::kHash, Order::kByValue, item); }
  // Returns the deadline in the value of either item.
  static int64_t time_of(std::string_view value) {
    return static_cast<int64_t>(leading_number(value.substr(value.size() - std::min<size_t>(value.size(), 8))));
  }

 private:
  std::string_view name_;
  char bytes_[16];
};

}  // namespace mneme::kv
