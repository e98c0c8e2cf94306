// The fields of a large value in memory, in one tree for each Order.
//
// The trees of a paged value may have gaps, and page_saver.h stores their changes. The trees of a flat value are whole,
// and all their pages stay dirty. So a flat value needs only a new generation to become paged.
#pragma once

#include <array>
#include <boost/intrusive/list_hook.hpp>

#include "core/kv/pages/field_tree.h"
#include "core/kv/pages/item_sorter.h"
#include "core/kv/state/spaces.h"

namespace mneme::kv {

// Linked while the runs lack changes of a paged value (changes.h).
using UnsavedHook = boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;

class Fields final : public Garbage, public UnsavedHook {
 public:
  static constexpr size_t kBytes = 320;  // The size that the Heap counts for this object.

  Fields(Heap& heap, Type type);
  ~Fields() override;
  Fields(const Fields&) = delete;
  Fields& operator=(const Fields&) = delete;

  PageLedger ledger;
  Generation generation;  // This and `space` are set only if the value is paged.
  Space space = 0;
  bool may_have_gaps = false;
  uint32_t longest_field = 0;  // An upper bound on Field::bytes(), for estimates.

  void note_field(const Field& field) { longest_field = std::max(longest_field, static_cast<uint32_t>(field.bytes())); }
  Type type() const { return type_; }
  const ElementSums& sums() const { return trees_[0].root.link.sums; }
  size_t size() const { return sums().count; }
  FieldTree& tree(Order order) { return trees_[static_cast<size_t>(order)]; }
  std::span<FieldTree> trees() { return std::span(trees_).first(tree_count()); }
  std::span<const FieldTree> trees() const { return std::span(trees_).first(tree_count()); }
  // True if a page is in memory.
  bool has_pages() const { return !trees().front().root.is_gap() || !trees().back().root.is_gap(); }

  // Attaches this new object to a stored value. Each tree begins as one gap.
  void open(const PageDirectory& directory);

  // The field that each tree had under a name, or null. Commands may have views of both.
  struct Replaced {
    Field* by_name = nullptr;
    Field* by_value = nullptr;

    void release(Heap& heap) const {
      Field::release(heap, by_name);
      Field::release(heap, by_value);
    }
  };
  // Gives the name the field `field`; null removes the name. The caller owns the result. Needs the leaves of the old
  // and the new field in all trees.
  Replaced exchange(std::string_view name, Field* field);
  bool free_some(ptrdiff_t& work) override;

  uint32_t records = 0;  // The number of records and undo steps that point here.
  // Drops one such reference. Dropping the last one discards the object, so the value must be saved or deleted by then.
  void release() {
    if (--records > 0) return;
    unlink();
    ++ledger.heap.discarded_values;
    ledger.heap.discard(std::unique_ptr<Garbage>(this));
  }

 private:
  size_t tree_count() const { return type_ == Type::kSortedSet || !trees_[1].is_unused() ? 2 : 1; }

  Type type_;
  std::array<FieldTree, 2> trees_{FieldTree(ledger), FieldTree(ledger)};
};

// Makes Fields of many fields in any order, several times faster than by exchange().
class FieldsBuilder {
 public:
  FieldsBuilder(Heap& heap, Type type);
  ~FieldsBuilder();
  FieldsBuilder(const FieldsBuilder&) = delete;
  FieldsBuilder& operator=(const FieldsBuilder&) = delete;

  void add(FieldView field);  // The name must not have been added before.
  void add_deadline(std::string_view name, int64_t deadline_ms);
  size_t longest_name() const { return longest_name_; }
  // Calls step() once or twice for each field. That may suspend or throw.
  std::unique_ptr<Fields> finish(const std::function<void()>& step);

 private:
  void fill(FieldTree& tree, ItemSorter& sorter, const std::function<void()>& step);

  Heap& heap_;
  std::unique_ptr<Fields> fields_;
  ItemSorter by_name_;  // The two sorters and `next_` own their fields, and the heap counts their items.
  ItemSorter by_value_;
  std::vector<TreePage::Item> next_;  // The items for the next leaf.
  size_t longest_name_ = 0;
};

}  // namespace mneme::kv
