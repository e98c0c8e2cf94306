// Reads the fields of a hash, whichever form it has.
//
// A packed hash keeps its fields in the order in which they were added, as in Redis. A large hash orders them by
// position, a hash of the name. Neither order depends on the replica.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

namespace mneme::kv {

class Fields;

struct FieldView {
  std::string_view name;
  std::string_view value;
};

class HashView {
 public:
  HashView() = default;
  // `packed`: one entry (core/storage/entry.h) for each field.
  explicit HashView(std::string_view packed) : packed_(packed) {}
  explicit HashView(const Fields& fields) : fields_(&fields) {}

  int64_t expire_at_ms = 0;  // of the key
  uint64_t bytes = 0;        // about what the fields take

  size_t size() const;
  std::optional<std::string_view> find(std::string_view name) const;
  FieldView nth(size_t rank) const;  // `rank` is below size()

  // Visits the fields from the position `from` on. Once the visitor has returned false, it gets only the remaining
  // fields of the same position. Returns the next position that has a field, which is below 2^53; 0: there is none. All
  // fields of a packed hash count as being at the position `from`.
  using Visitor = std::function<bool(FieldView field)>;
  uint64_t visit(uint64_t from, const Visitor& visitor) const;

 private:
  std::string_view packed_;
  const Fields* fields_ = nullptr;  // null: the hash is packed
};

}  // namespace mneme::kv
