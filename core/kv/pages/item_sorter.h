// Puts any number of items into the order of a FieldTree. No call takes long, so the caller can pause between them.
//
//   for (...) sorter.add(item);
//   while (const auto item = sorter.take()) ...
//
// Inserting into a large tree misses the CPU's caches on each level. The sorter orders a few thousand items at a time
// and merges these runs, which give their memory back as the tree grows.
#pragma once

#include <deque>
#include <optional>
#include <vector>

#include "core/kv/pages/field_tree.h"

namespace mneme::kv {

class ItemSorter {
 public:
  using Item = FieldTree::Item;

  explicit ItemSorter(size_t run_items) : run_items_(run_items) {}
  ItemSorter(ItemSorter&&) noexcept = default;

  void add(Item item);  // Must not be called after take().
  // Removes and returns the least item, or nullopt if none is left.
  std::optional<Item> take();

 private:
  // The first item of a run.
  struct Head {
    uint64_t number;  // UINT64_MAX for an empty run.
    size_t run;
  };

  void end_run();
  Head head_of(size_t run) const;
  void play(size_t node);

  const size_t run_items_;
  std::vector<Item> unsorted_;
  std::deque<std::deque<Item>> runs_;
  // A tournament tree, which the first take() builds. Node i has the lesser of the nodes 2i and 2i + 1; the second half
  // are leaves.
  std::vector<Head> heads_;
};

}  // namespace mneme::kv
