// The fields of a large hash in memory, ordered by a hash of their names.
//
// The order lets HSCAN continue on any replica. Fields are in sorted blocks, each for one interval of hashes, so no
// insertion moves more than one block and the list of blocks.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "core/kv/hash_view.h"
#include "core/kv/table/heap.h"

namespace mneme::kv {

// Name and value follow the struct in the same allocation. A Field never changes.
struct Field {
  uint32_t name_size = 0;
  uint32_t value_size = 0;

  static Field* make(Heap& heap, std::string_view name, std::string_view value);
  static void destroy(Heap& heap, Field* field);  // may be null

  std::string_view name() const { return {reinterpret_cast<const char*>(this + 1), name_size}; }
  std::string_view value() const { return {reinterpret_cast<const char*>(this + 1) + name_size, value_size}; }
  FieldView view() const { return {name(), value()}; }
};

class Fields final : public Garbage {
 public:
  explicit Fields(Heap& heap) : heap_(heap) {}
  ~Fields() override;
  Fields(const Fields&) = delete;
  Fields& operator=(const Fields&) = delete;

  size_t size() const { return size_; }
  const Field* find(std::string_view name) const;
  const Field& nth(size_t rank) const;
  uint64_t visit(uint64_t from, const HashView::Visitor& visitor) const;  // see HashView::visit()

  // Gives the name the field `field`; null removes the name. Returns the earlier field, which the caller now owns;
  // null: there was none.
  Field* exchange(std::string_view name, Field* field);

  bool free_some(ptrdiff_t& work) override;

  uint32_t records = 0;  // that point here; the last one discards the object

 private:
  struct Item {
    uint64_t hash;
    Field* field;
  };
  using Block = std::vector<Item>;

  size_t block_for(uint64_t hash) const;
  static size_t place_in(const Block& block, uint64_t hash, std::string_view name);
  void split_block(size_t at);

  Heap& heap_;
  std::vector<uint64_t> lowest_;  // by block: it has the hashes from this one up to that of the next block
  std::vector<Block> blocks_;     // sorted by hash, then name
  size_t size_ = 0;
  mutable std::vector<size_t> ranks_;  // by block: the rank of its first field; empty: nth() must compute them
};

}  // namespace mneme::kv
