// Reads the fields of a collection, whichever type and form it has.
//
// Every collection maps names to values, and gives each field a rank. No order depends on the replica.
//
//   type         name       value      order of ranks
//   hash         field      value      packed: as added, like Redis; large: by position, a hash of the name
//   set          member     empty      the same, but a packed set begins with its integers, ascending
//   sorted set   member     8 bytes    by value, then by name
//   list         8 bytes    element    by name
//   stream       see commands/streams  by name
//   document     number     chunk      by name; see json/document.h
//   string       offset     chunk      by name; see string_value.h
//
// A field of a hash whose deadline has passed keeps its rank until it is removed. Only nth() returns such a field.
//
// In a large collection, finding a name or a rank takes logarithmic time, and loads only the pages on its path.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "core/kv/state/value.h"
#include "core/kv/stored/field_key.h"

namespace mneme::kv {

class Deadlines;
class Fields;
class Meter;
class Pager;
struct Reading;

// The names of these types are the application's values, so they may be as long as those.
constexpr bool has_members(Type type) { return type == Type::kSet || type == Type::kSortedSet; }

// For how long a visitor uses the bytes of a field. The meter counts those that must stay in memory.
enum class Viewed : uint8_t {
  kInPassing,     // The bytes are used only during the visitor's call, which reads no other field.
  kUntilWritten,  // The bytes are used as long as all other views of the store.
};

// The fields of a key, with the pager and key name that are needed to load more of them.
struct LargeValue {
  Fields* fields = nullptr;
  Pager* pager = nullptr;
  std::string_view key;
};

// Whether `a` must come before `b` in a packed collection.
[[nodiscard]] bool packs_before(Type type, FieldView a, FieldView b);

class CollectionView {
 public:
  CollectionView() = default;
  // `packed` has one entry (core/storage/entry.h) for each field.
  CollectionView(Type type, std::string_view packed) : type_(type), packed_(packed) {}
  explicit CollectionView(const LargeValue& value);
  // Views a packed or large value, with the fields that exist at this log time.
  CollectionView(const Value& value, const LargeValue& large, int64_t log_time_ms);

  int64_t end_ms = 0;          // The time at which the key ends; see Value.
  uint64_t bytes = 0;          // The approximate size of the fields.
  Meter* meter = nullptr;      // If not null, reads are charged to this meter, so each function may throw or suspend.
  Reading* reading = nullptr;  // If not null, receives the deadlines on which a result depends.

  Type type() const { return type_; }
  const LargeValue& large() const { return large_; }  // Its `fields` are null if the collection is packed.
  size_t size() const { return ranks() - (may_have_expired() ? count_expired() : 0); }
  size_t ranks() const;  // size() with the expired fields
  std::optional<std::string_view> find(std::string_view name) const;
  FieldView nth(size_t rank) const;  // `rank` is below ranks()
  // The number of fields that sort before `field`, which need not exist. Not for hashes and sets.
  size_t lower_bound(FieldView field) const;

  bool is_timed() const { return first_deadline_ms_ != 0; }
  // `name` must be a field that find() returns. Returns 0 if it has no deadline.
  int64_t deadline_of(std::string_view name) const;
  Deadlines deadlines() const;
  int64_t log_time_ms() const { return log_time_ms_; }

  using Visitor = std::function<bool(FieldView field)>;
  // Visits the fields with the ranks [begin, end) until the visitor returns false. `end` may exceed size().
  void visit_ranks(size_t begin, size_t end, Direction direction, Viewed viewed, const Visitor& visitor) const;
  // For scans of hashes, sets and sorted sets. Visits the fields from the position `from` on, as with
  // Viewed::kInPassing. Once the visitor has returned false, it gets only the remaining fields of the same position.
  // Returns the next position that has a field, which is below 2^53, or 0 if there is none. All fields of a packed
  // collection count as being at `from`.
  uint64_t visit(uint64_t from, const Visitor& visitor) const;

 private:
  bool is_large() const { return large_.fields != nullptr; }
  bool may_have_expired() const { return is_timed() && has_due_deadlines(); }
  bool has_due_deadlines() const;
  bool has_expired(std::string_view name) const;
  size_t count_expired() const;
  Visitor without_expired(const Visitor& visitor) const;
  void visit_stored_ranks(size_t begin, size_t end, Direction direction, Viewed viewed, const Visitor& visitor) const;
  uint64_t visit_stored(uint64_t from, const Visitor& visitor) const;
  uint64_t scan_large(uint64_t from, const Visitor& visitor) const;
  FieldView counted(FieldView field) const;
  void count_unpriced(size_t passed, size_t visited) const;

  Type type_ = Type::kHash;
  std::string_view packed_;
  LargeValue large_;
  std::string_view packed_deadlines_;
  int64_t first_deadline_ms_ = 0;
  int64_t log_time_ms_ = 0;
};

}  // namespace mneme::kv
