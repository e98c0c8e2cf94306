#include "core/kv/table/item_sorter.h"

#include <algorithm>

namespace mneme::kv {

namespace {

constexpr auto kItemPrecedes = [](const FieldTree::Item& a, const FieldTree::Item& b) {
  return a.number != b.number ? a.number < b.number : a.field->name() < b.field->name();
};
constexpr auto kHeadFollows = [](const auto& a, const auto& b) { return kItemPrecedes(b.item, a.item); };

}  // namespace

void ItemSorter::add(Item item) {
  unsorted_.push_back(item);
  if (unsorted_.size() == run_items_) end_run();
}

// Items that come in order form a single run.
void ItemSorter::end_run() {
  if (!std::ranges::is_sorted(unsorted_, kItemPrecedes)) std::ranges::sort(unsorted_, kItemPrecedes);
  if (runs_.empty() || kItemPrecedes(unsorted_.front(), runs_.back().back())) {
    heads_.push_back({unsorted_.front(), &runs_.emplace_back()});
    std::ranges::push_heap(heads_, kHeadFollows);
  }
  runs_.back().insert(runs_.back().end(), unsorted_.begin(), unsorted_.end());
  unsorted_.clear();
}

std::optional<ItemSorter::Item> ItemSorter::take() {
  if (!unsorted_.empty()) end_run();
  if (heads_.empty()) return std::nullopt;
  std::ranges::pop_heap(heads_, kHeadFollows);
  const auto [least, run] = heads_.back();
  run->pop_front();
  if (run->empty()) {
    heads_.pop_back();
    return least;
  }
  heads_.back().item = run->front();
  // Equal numbers are ordered by their fields.
  if (run->front().number == least.number && run->size() > 1) prefetch_line((*run)[1].field);
  std::ranges::push_heap(heads_, kHeadFollows);
  return least;
}

}  // namespace mneme::kv
