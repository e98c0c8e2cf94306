// The fields of a large collection in memory, in the orders of core/kv/collection_view.h.
//
// One tree finds fields by name. In lists and streams it is sorted by name. In the other types it is sorted by a hash
// of the name, which lets a scan continue on any replica. A sorted set has a second tree, by score.
#pragma once

#include "core/kv/table/field_tree.h"
#include "core/kv/table/item_sorter.h"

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
  friend class FieldsBuilder;

  FieldTree::Key key_of(std::string_view name) const;
  size_t item_bytes() const { return (type_ == Type::kSortedSet ? 2 : 1) * FieldTree::kItemBytes; }  // of one field
  size_t tree_bytes() const { return (by_name_.size() + by_value_.size()) * FieldTree::kItemBytes; }

  Heap& heap_;
  Type type_;
  FieldTree by_name_;
  FieldTree by_value_;  // only of a sorted set
};

// Makes Fields of many fields in any order, several times faster than by exchange().
class FieldsBuilder {
 public:
  FieldsBuilder(Heap& heap, Type type);
  ~FieldsBuilder();
  FieldsBuilder(const FieldsBuilder&) = delete;
  FieldsBuilder& operator=(const FieldsBuilder&) = delete;

  void add(FieldView field);  // with a new name
  // Calls step() once or twice for each field. That may suspend or throw.
  std::unique_ptr<Fields> finish(const std::function<void()>& step);

 private:
  Heap& heap_;
  std::unique_ptr<Fields> fields_;
  ItemSorter by_name_;  // owns its fields
  ItemSorter by_value_;
  size_t count_ = 0;
};

}  // namespace mneme::kv
