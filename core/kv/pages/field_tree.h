// A counted B+tree of fields: it finds a field by its place in the order or by its rank, in logarithmic time.
//
// Any subtree may be a gap (tree_page.h), at which searches end. A change needs its leaf in memory, and makes it dirty.
// A page is joined only with a neighbour in memory, and may otherwise become empty. So a key that was changed stays in
// a dirty leaf, and undoing the change needs no file. The borders of pages differ between replicas.
//
// A page is split when it has too many items or bytes. That includes the bounds of an inner page, which are as long as
// the common prefix of two neighbours: in a sorted set with equal scores, that may be megabytes.
//
// No function suspends. A change invalidates all references to pages; loading and eviction move no page.
#pragma once

#include <optional>

#include "core/kv/pages/tree_page.h"

namespace mneme::kv {

// The ranks [begin, end), in the order in which they are needed.
struct RankSpan {
  size_t begin = 0;
  size_t end = 0;
  Direction direction = Direction::kForward;
};

class FieldTree {
 public:
  using Item = TreePage::Item;

  explicit FieldTree(PageLedger& ledger) : ledger_(ledger) {}  // The tree's owner must unload the root.

  TreePage root;

  size_t size() const { return root.count(); }
  // The tree is empty, and has no page that the next save must drop.
  bool is_unused() const { return size() == 0 && root.link.number == 0 && !root.inner; }
  // The searches end at a leaf or a gap, and mark the path as used.
  struct Place {
    TreePage* page = nullptr;
    size_t at = 0;  // The index of the first item that is not less than the key.
    // Set only with `is_ranked`: the number of fields before the key, or before the gap in which it lies.
    size_t rank = 0;
  };
  Place place_for(FieldKey key, bool is_ranked);
  TreePage& page_for(FieldKey key) { return *place_for(key, false).page; }
  size_t lower_bound(FieldKey key) { return place_for(key, true).rank; }
  TreePage& page_at(size_t& rank);  // `rank` is below size(), and becomes relative to that page

  struct Gap {
    PageLink link;
    FieldKey bound;  // A key for which page_for() returns the gap.
    size_t rank;     // The rank of the gap's first field.
  };
  // The first gap that has one of the ranks, and at least this height.
  std::optional<Gap> first_gap(RankSpan ranks, size_t least_height) const;

  // Stores `field` under the key, or removes the key if `field` is null. Returns the earlier field, or null.
  Field* exchange(FieldKey key, Field* field);
  // Adds items that follow all others, as one leaf.
  void append(std::span<const Item> items);
  // Exchanges the fields in [from, to) with those of `subtree`: an empty page, or the result of an earlier call with
  // the same keys. Needs only the leaves of the two keys.
  void exchange_range(FieldKey from, FieldKey to, TreePage& subtree);
  // Drops the empty children of a page that is not empty. Call this only when no change can be undone any more.
  void drop_empty_children(TreePage& page);

 private:
  struct Change;
  void change(TreePage& page, Change& wanted);
  void change_leaf(TreePage& leaf, Change& wanted);
  void add_leaf_for(TreePage& page, size_t at, const Change& wanted);
  void append_below(TreePage& page, TreePage leaf);
  bool fits(const TreePage& page, size_t items, uint64_t own_bytes) const;
  bool fits(const TreePage& page) const { return fits(page, page.items.size(), page.own_bytes()); }
  void split_child(TreePage& page, size_t at, size_t place, FieldKey bound);
  void split_if_full(TreePage& page, size_t at);
  void join_children(TreePage& page, size_t at);
  bool join_if_possible(TreePage& page, size_t at);
  void insert_child(TreePage& page, size_t at, Item bound, TreePage child);
  void erase_child(TreePage& page, size_t at);
  size_t make_border(TreePage& page, FieldKey key);
  void remove_border(TreePage& page, FieldKey key);
  void raise(TreePage& page);
  void settle_root();

  PageLedger& ledger_;
};

}  // namespace mneme::kv
