// A sorted set of pointers to items that the caller owns. The in-memory table uses it to order records (table.h).
//
// The set is a B+ tree with two levels: sorted blocks of up to 256 pointers, and a root, which is an array of blocks.
// An item takes about 11 bytes, against 48 in a std::set, and a search has fewer cache misses. The root has one entry
// for about 180 items. At a million items, inserting a block moves 80 KiB, which is negligible per item.
//
// `Order` has a static function less(a, b), which compares items with each other and with search keys. No two items are
// equal. While an item is in the index, the fields by which it is ordered must not change.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "core/base/check.h"

namespace mneme::kv {

template <class Item, class Order>
class OrderedIndex {
 public:
  // A position in the index. Any change of the index invalidates it.
  struct Place {
    size_t block = 0;
    uint32_t slot = 0;
  };

  bool empty() const { return blocks_.empty(); }
  Item* first() const { return blocks_.front().items[0]; }

  void insert(Item* item) {
    if (blocks_.empty()) blocks_.emplace_back();
    size_t at = block_for(item);
    if (blocks_[at].size == kBlockItems) at = split(at, item);
    Block& block = blocks_[at];
    auto end = block.items.get() + block.size;
    auto place = std::lower_bound(block.items.get(), end, item, &Order::template less<Item*, Item*>);
    std::copy_backward(place, end, end + 1);
    *place = item;
    ++block.size;
  }

  // The index must contain the item.
  void erase(Item* item) {
    CHECK(!blocks_.empty());
    size_t at = block_for(item);
    Block& block = blocks_[at];
    auto end = block.items.get() + block.size;
    auto place = std::lower_bound(block.items.get(), end, item, &Order::template less<Item*, Item*>);
    CHECK(place != end && *place == item);
    std::copy(place + 1, end, place);
    --block.size;
    if (block.size < kBlockItems / 4) shrink(at);
  }

  void clear() { std::vector<Block>().swap(blocks_); }

  // Moves the items for which `moves(item)` is true to `to`, which must be empty. Takes linear time.
  template <class Fn>
  void split(OrderedIndex& to, Fn moves) {
    CHECK(to.empty());
    OrderedIndex kept;
    for_each([&](Item* item) { (moves(item) ? to : kept).append(item); });
    blocks_ = std::move(kept.blocks_);
  }

  // Calls fn(item) for all items in order. Prefetches the items, because they are scattered in memory.
  template <class Fn>
  void for_each(Fn fn) const {
    for_each_until([&](Item* item) {
      fn(item);
      return false;
    });
  }
  // The same, but stops when fn(item) returns true.
  template <class Fn>
  void for_each_until(Fn fn) const {
    Place ahead;
    for (size_t i = 0; i < kFetchedAhead; ++i) fetch(next(ahead));
    Place place;
    while (Item* item = next(place)) {
      fetch(next(ahead));
      if (fn(item)) return;
    }
  }

  size_t size() const {
    size_t size = 0;
    for (const Block& block : blocks_) size += block.size;
    return size;
  }

  // The position of the first item that is not less than the search key.
  template <class Probe>
  Place lower_bound(const Probe& probe) const {
    if (blocks_.empty()) return {};
    size_t at = block_for(probe);
    const Block& block = blocks_[at];
    auto end = block.items.get() + block.size;
    auto place = std::lower_bound(block.items.get(), end, probe, &Order::template less<Item*, Probe>);
    return {at, static_cast<uint32_t>(place - block.items.get())};
  }
  Place begin() const { return {}; }

  // Returns the item at `place` and advances `place`. Null at the end.
  Item* next(Place& place) const {
    while (place.block < blocks_.size()) {
      const Block& block = blocks_[place.block];
      if (place.slot < block.size) return block.items[place.slot++];
      ++place.block;
      place.slot = 0;
    }
    return nullptr;
  }

  // The position of the item with `rank` smaller items.
  Place nth(size_t rank) const {
    Place place;
    while (place.block < blocks_.size() && rank >= blocks_[place.block].size) rank -= blocks_[place.block++].size;
    place.slot = static_cast<uint32_t>(rank);
    return place;
  }

 private:
  static constexpr uint32_t kBlockItems = 256;
  static constexpr size_t kFetchedAhead = 16;

  struct Block {
    uint32_t size = 0;
    std::unique_ptr<Item*[]> items = std::make_unique_for_overwrite<Item*[]>(kBlockItems);
  };

  // Prefetches the beginning of the item and the bytes behind it, where a Record has its key.
  static void fetch(const Item* item) {
    if (item == nullptr) return;
    __builtin_prefetch(item);
    __builtin_prefetch(item + 1);
  }

  // The item must be greater than all others.
  void append(Item* item) {
    if (blocks_.empty() || blocks_.back().size == kBlockItems) blocks_.emplace_back();
    Block& last = blocks_.back();
    last.items[last.size++] = item;
  }

  // The last block whose first item is not greater than the search key; 0 if there is none.
  template <class Probe>
  size_t block_for(const Probe& probe) const {
    size_t low = 0;
    size_t high = blocks_.size();
    while (high - low > 1) {
      size_t middle = low + (high - low) / 2;
      if (Order::less(probe, blocks_[middle].items[0])) {
        high = middle;
      } else {
        low = middle;
      }
    }
    return low;
  }

  // Makes room for `item` in a full block, and returns the block where `item` belongs. When items are inserted in
  // ascending order, a new block is begun instead of halving the last one, so blocks stay full.
  size_t split(size_t at, Item* item) {
    bool ascending = at + 1 == blocks_.size() && Order::less(blocks_[at].items[kBlockItems - 1], item);
    blocks_.emplace(blocks_.begin() + static_cast<ptrdiff_t>(at) + 1);
    if (ascending) return at + 1;
    Block& left = blocks_[at];
    Block& right = blocks_[at + 1];
    left.size = kBlockItems / 2;
    right.size = kBlockItems - left.size;
    std::copy_n(left.items.get() + left.size, right.size, right.items.get());
    return Order::less(item, right.items[0]) ? at : at + 1;
  }

  // Removes an empty block, or merges a sparse one with a neighbour if the result is at most three quarters full.
  void shrink(size_t at) {
    if (blocks_[at].size > 0) {
      size_t left = at > 0 ? at - 1 : at;
      if (left + 1 >= blocks_.size()) return;
      Block& a = blocks_[left];
      Block& b = blocks_[left + 1];
      if (a.size + b.size > kBlockItems * 3 / 4) return;
      std::copy_n(b.items.get(), b.size, a.items.get() + a.size);
      a.size += b.size;
      at = left + 1;
    }
    blocks_.erase(blocks_.begin() + static_cast<ptrdiff_t>(at));
  }

  std::vector<Block> blocks_;
};

}  // namespace mneme::kv
