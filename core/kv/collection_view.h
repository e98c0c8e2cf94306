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
//   string       offset     chunk      by name; see string_value.h
//
// In a large collection, finding a name or a rank takes logarithmic time, and loads only the pages on its path.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "core/kv/value.h"

namespace mneme::kv {

class Fields;
class Meter;
class Pager;

struct FieldView {
  std::string_view name;
  std::string_view value;
};

enum class Direction : uint8_t { kForward, kBackward };

// For how long a visitor uses the bytes of a field. The meter counts those that must stay in memory.
enum class Viewed : uint8_t {
  kInPassing,     // only during its call, in which it reads no other field
  kUntilWritten,  // as long as all other views of the store
};

// The fields of a key, and what it takes to load more of them.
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
  // `packed`: one entry (core/storage/entry.h) for each field.
  CollectionView(Type type, std::string_view packed) : type_(type), packed_(packed) {}
  explicit CollectionView(const LargeValue& value);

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
  void visit_ranks(size_t begin, size_t end, Direction direction, Viewed viewed, const Visitor& visitor) const;
  // For scans of hashes, sets and sorted sets. Visits the fields from the position `from` on, in passing. Once the
  // visitor has returned false, it gets only the remaining fields of the same position. Returns the next position that
  // has a field, which is below 2^53; 0: there is none. All fields of a packed collection count as being at `from`.
  uint64_t visit(uint64_t from, const Visitor& visitor) const;

 private:
  bool is_large() const { return large_.fields != nullptr; }
  uint64_t scan_large(uint64_t from, const Visitor& visitor) const;
  FieldView counted(FieldView field) const;
  void count_unpriced(size_t passed, size_t visited) const;

  Type type_ = Type::kHash;
  std::string_view packed_;
  LargeValue large_;  // without fields: the collection is packed
};

}  // namespace mneme::kv
