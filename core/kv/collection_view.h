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
//
// In a large collection, finding a name or a rank takes logarithmic time.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "core/kv/value.h"

namespace mneme::kv {

class Fields;
class Meter;

struct FieldView {
  std::string_view name;
  std::string_view value;
};

enum class Direction : uint8_t { kForward, kBackward };

// Whether `a` must come before `b` in a packed collection.
[[nodiscard]] bool packs_before(Type type, FieldView a, FieldView b);

class CollectionView {
 public:
  CollectionView() = default;
  // `packed`: one entry (core/storage/entry.h) for each field.
  CollectionView(Type type, std::string_view packed) : type_(type), packed_(packed) {}
  explicit CollectionView(const Fields& fields);

  int64_t expire_at_ms = 0;  // of the key
  uint64_t bytes = 0;        // about what the fields take
  Meter* meter = nullptr;    // if not null, reading tells it, so each function may throw or suspend

  Type type() const { return type_; }
  size_t size() const;
  std::optional<std::string_view> find(std::string_view name) const;
  FieldView nth(size_t rank) const;  // `rank` is below size()
  // The number of fields that sort before `field`, which need not exist. Not for hashes and sets.
  size_t lower_bound(FieldView field) const;

  using Visitor = std::function<bool(FieldView field)>;
  // Visits the fields with the ranks [begin, end) until the visitor returns false. `end` may exceed size().
  void visit_ranks(size_t begin, size_t end, Direction direction, const Visitor& visitor) const;
  // For scans of hashes, sets and sorted sets. Visits the fields from the position `from` on. Once the visitor has
  // returned false, it gets only the remaining fields of the same position. Returns the next position that has a field,
  // which is below 2^53; 0: there is none. All fields of a packed collection count as being at the position `from`.
  uint64_t visit(uint64_t from, const Visitor& visitor) const;

 private:
  FieldView counted(FieldView field) const;
  void count_unpriced(size_t passed, size_t visited) const;

  Type type_ = Type::kHash;
  std::string_view packed_;
  const Fields* fields_ = nullptr;  // null: the collection is packed
};

}  // namespace mneme::kv
