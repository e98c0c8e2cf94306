// TreePage is a node of a FieldTree, and the unit of loading and eviction. PageLedger tracks the changes of pages that
// the runs do not have yet.
//
//   gap --load--> clean --write--> dirty --save--> clean --evict--> gap
//
// The parent of a page in memory is in memory, and the parent of a dirty page is dirty.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/pages/field.h"
#include "core/kv/stored/page_format.h"

namespace mneme::kv {

struct TreePage {
  // A field of a leaf, or the lower bound of a child.
  struct Item {
    uint64_t number = 0;
    Field* field = nullptr;  // owned; null in a bound with an empty name

    std::string_view name() const { return field != nullptr ? field->name() : std::string_view(); }
    FieldKey key() const { return {number, name()}; }
  };
  struct Inner {
    std::vector<TreePage> children;
    std::vector<uint64_t> counts;  // Repeats the children's counts, so that finding a rank reads few cache lines.
    size_t bound_bytes = 0;        // The total size of the names in the page's items; see count_bounds().
  };
  enum class State : uint8_t { kGap, kClean, kDirty };

  // The bytes that the Heap counts for an item of a leaf, and for an item of an inner page with its child.
  static constexpr size_t kItemBytes = 18;
  static constexpr size_t kChildBytes = 144;

  std::vector<Item> items;       // Empty in a gap. In an inner page, the first item is all zeros.
  std::unique_ptr<Inner> inner;  // null in a leaf and in a gap
  State state = State::kDirty;
  bool used = true;           // The page was used since eviction last looked at it.
  uint16_t holder = 0;        // Meter::lane_number() of the last unit that has needed it in a lane
  uint32_t stored_bytes = 0;  // The size of the page's parts in the runs.
  PageLink link;              // Has the current sums. If its number is 0, the next save writes the page whole.
  std::unique_ptr<std::string> changes;  // The unsaved changes, which become the next part. Null if there are none.

  bool is_gap() const { return state == State::kGap; }
  bool is_leaf() const { return link.height == 0; }
  uint64_t count() const { return link.sums.count; }
  TreePage& child(size_t at) const { return inner->children[at]; }
  // The size of a leaf's fields, or of the names in an inner page's bounds. The page must not be a gap.
  uint64_t own_bytes() const { return is_leaf() ? link.sums.bytes : inner->bound_bytes; }
  void count_bounds();  // Updates bound_bytes after the items have changed.

  size_t place_of(FieldKey key) const;  // Returns the index of the first item that is not less than `key`.
  bool has_at(size_t place, FieldKey key) const {
    return place < items.size() && items[place].number == key.number && items[place].name() == key.name;
  }
  size_t child_for(FieldKey key) const {
    const size_t place = place_of(key);
    return has_at(place, key) ? place : place - 1;
  }

  // Fills a gap.
  void load(Heap& heap, Type type, Order order, const StoredPage& stored);
  // Frees about `work` items below the page, and deducts them. Returns true if nothing is left, and the page is a gap.
  bool unload(Heap& heap, ptrdiff_t& work);
  static Item make_bound(Heap& heap, FieldKey key) {
    return {key.number, key.name.empty() ? nullptr : Field::make(heap, key.name, {})};
  }
};

// Tracks the unsaved changes of all pages of one value.
class PageLedger {
 public:
  explicit PageLedger(Heap& heap) : heap(heap) {}

  Heap& heap;
  uint64_t last_page = 0;         // the highest number so far
  std::vector<uint64_t> dropped;  // numbers that need a tombstone
  size_t added_bytes = 0;         // Estimates how much the next save has grown since the owner cleared this.

  // The page stays in memory until the next save.
  void make_dirty(TreePage& page) {
    constexpr size_t kDirtyPageBytes = 64;
    if (page.state != TreePage::State::kDirty) added_bytes += kDirtyPageBytes;
    page.state = TreePage::State::kDirty;
  }
  // The next save writes the page whole.
  void rewrite(TreePage& page);
  // Notes a change that was made: append(part) encodes it, unless the page will be written whole.
  template <class Fn>
  void note_change(TreePage& page, Fn append) {
    make_dirty(page);
    if (page.link.number == 0) return;
    const size_t before = changes_of(page).size();
    append(*page.changes);
    count_change(page, before);
  }
  void clear_changes(TreePage& page);
  // Frees a page that has left its tree for good. All inner pages below it must be in memory.
  void discard(TreePage page);

 private:
  static std::string& changes_of(TreePage& page);
  void count_change(TreePage& page, size_t before);
  void drop_numbers(const TreePage& page);
};

}  // namespace mneme::kv
