// A counted B+tree of fields: it finds a field by its place in the order or by its rank, in logarithmic time.
//
// Items are sorted by a number that the caller derives from the field, and then by the field's name. So a search reads
// a field only if the numbers are equal. The tree does not own the fields.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "core/kv/collection_view.h"
#include "core/kv/table/heap.h"
#include "core/kv/table/prefetch.h"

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

class FieldTree {
 public:
  struct Item {
    uint64_t number;
    Field* field;
  };
  struct Key {
    uint64_t number;
    std::string_view name;
  };
  static constexpr size_t kItemBytes = 20;  // an Item, and its share of the nodes

  size_t size() const { return size_; }
  Field* find(Key key) const;         // null: there is none
  size_t lower_bound(Key key) const;  // the number of items before the key
  const Field& nth(size_t rank) const;
  // Calls fn(item) for the ranks [begin, end) until it returns false.
  template <class Fn>
  void visit(size_t begin, size_t end, Direction direction, Fn fn) const;

  // Gives the key the field `field`; null removes the key. Returns the earlier field; null: there was none.
  // A node with more than `node_items`, which is at least 4, is split; one with less than a quarter joins a neighbour.
  Field* exchange(Key key, Field* field, size_t node_items);
  // Adds an item that follows all others, without a search.
  void append(Item item, size_t node_items);
  // Takes the tree apart: removes some items and returns them. Afterwards only this function and size() may be used.
  std::vector<Item> take_leaf();

 private:
  // Only the root may be empty. All leaves have the same depth.
  struct Node {
    std::vector<Item> items;       // in an inner node, the first item below each child
    std::vector<Node> children;    // none in a leaf
    std::vector<uint32_t> counts;  // of the items below each child

    bool is_leaf() const { return children.empty(); }
    size_t place_of(Key key) const;
    size_t child_for(Key key) const;
    bool has_at(size_t place, Key key) const;
    Field* exchange(Key key, Field* field, size_t node_items);
    Field* exchange_in_leaf(Key key, Field* field);
    void append(Item item, size_t node_items);
    void split_child(size_t at);
    void join_children(size_t at);
    void erase_child(size_t at);
    std::vector<Item> take_leaf();
  };

  // The leaf that has the item with this rank. Changes `rank` to the item's place there.
  std::span<const Item> leaf_with(size_t& rank) const;
  void split_root();

  Node root_;
  size_t size_ = 0;
};

template <class Fn>
void FieldTree::visit(size_t begin, size_t end, Direction direction, Fn fn) const {
  const bool forward = direction == Direction::kForward;
  for (end = std::min(end, size_); begin < end;) {
    size_t place = forward ? begin : end - 1;
    std::span<const Item> items = leaf_with(place);
    const size_t count = std::min(end - begin, forward ? items.size() - place : place + 1);
    items = items.subspan(forward ? place : place + 1 - count, count);
    for (const Item& item : items) prefetch_line(item.field);
    for (size_t i = 0; i < count; ++i)
      if (!fn(items[forward ? i : count - 1 - i])) return;
    if (forward)
      begin += count;
    else
      end -= count;
  }
}

}  // namespace mneme::kv
