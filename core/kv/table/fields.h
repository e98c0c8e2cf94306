// The fields of a large collection in memory, in the orders of core/kv/collection_view.h.
//
// One tree finds fields by name. In lists and streams it is sorted by name. In the other types it is sorted by a hash
// of the name, which lets a scan continue on any replica. A sorted set has a second tree, by score.
#pragma once

#include "core/kv/table/field_tree.h"

namespace mneme::kv {

class Fields final : public Garbage {
 public:
  Fields(Heap& heap, Type type) : heap_(heap), type_(type) {}
  ~Fields() override;
  Fields(const Fields&) = delete;
  Fields& operator=(const Fields&) = delete;

  Type type() const { return type_; }
  size_t size() const { return by_name_.size(); }
  const Field* find(std::string_view name) const { return by_name_.find(key_of(name)); }
  const FieldTree& ranked() const { return type_ == Type::kSortedSet ? by_value_ : by_name_; }
  // See CollectionView for these two.
  size_t lower_bound(FieldView field) const;
  uint64_t visit(uint64_t from, const CollectionView::Visitor& visitor) const;

  // Gives the name the field `field`; null removes the name. Returns the earlier field, which the caller now owns;
  // null: there was none.
  Field* exchange(std::string_view name, Field* field);
  bool free_some(ptrdiff_t& work) override;

  uint32_t records = 0;  // and steps of a unit, that point here
  // One of them goes. The last one discards the object.
  void release() {
    if (--records == 0) heap_.discard(std::unique_ptr<Garbage>(this));
  }

 private:
  FieldTree::Key key_of(std::string_view name) const;
  size_t tree_bytes() const { return (by_name_.size() + by_value_.size()) * FieldTree::kItemBytes; }

  Heap& heap_;
  Type type_;
  FieldTree by_name_;
  FieldTree by_value_;  // only of a sorted set
};

}  // namespace mneme::kv
