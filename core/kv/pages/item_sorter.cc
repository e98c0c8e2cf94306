#include "core/kv/pages/item_sorter.h"

#include <algorithm>
#include <bit>
#include <numeric>

#include "core/kv/pages/prefetch.h"

namespace mneme::kv {

namespace {

constexpr auto kItemPrecedes = [](const FieldTree::Item& a, const FieldTree::Item& b) {
  return a.number != b.number ? a.number < b.number : a.field->name() < b.field->name();
};

// Hashes are spread evenly, so their first bits nearly sort them, without a comparison to mispredict.
std::vector<FieldTree::Item> sorted_items(const std::vector<FieldTree::Item>& items) {
  const auto shift = static_cast<unsigned>(std::countl_zero(uint64_t{items.size()}));
  std::vector<uint32_t> places((UINT64_MAX >> shift) + 2);
  const auto bucket_of = [shift](const FieldTree::Item& item) { return item.number >> shift; };
  for (const FieldTree::Item& item : items) ++places[bucket_of(item) + 1];
  std::partial_sum(places.begin(), places.end(), places.begin());
  std::vector<FieldTree::Item> sorted(items.size());
  for (const FieldTree::Item& item : items) sorted[places[bucket_of(item)]++] = item;
  for (uint32_t begin = 0; const uint32_t end : places) {
    if (end - begin > 1) std::sort(sorted.begin() + begin, sorted.begin() + end, kItemPrecedes);
    begin = end;
  }
  return sorted;
}

}  // namespace

void ItemSorter::add(Item item) {
  unsorted_.push_back(item);
  if (unsorted_.size() == run_items_) end_run();
}

// Items that come in order form a single run.
void ItemSorter::end_run() {
  if (!std::ranges::is_sorted(unsorted_, kItemPrecedes)) unsorted_ = sorted_items(unsorted_);
  if (runs_.empty() || kItemPrecedes(unsorted_.front(), runs_.back().back())) runs_.emplace_back();
  runs_.back().insert(runs_.back().end(), unsorted_.begin(), unsorted_.end());
  unsorted_.clear();
}

ItemSorter::Head ItemSorter::head_of(size_t run) const {
  return {runs_[run].empty() ? UINT64_MAX : runs_[run].front().number, run};
}

void ItemSorter::play(size_t node) {
  const Head& left = heads_[2 * node];
  const Head& right = heads_[2 * node + 1];
  bool is_right = right.number < left.number;
  if (right.number == left.number && !runs_[right.run].empty())
    is_right = runs_[left.run].empty() || kItemPrecedes(runs_[right.run].front(), runs_[left.run].front());
  heads_[node] = heads_[2 * node + static_cast<size_t>(is_right)];
}

std::optional<ItemSorter::Item> ItemSorter::take() {
  if (heads_.empty()) {
    if (!unsorted_.empty()) end_run();
    if (runs_.empty()) return std::nullopt;
    heads_.resize(runs_.size());
    for (size_t run = 0; run < runs_.size(); ++run) heads_.push_back(head_of(run));
    for (size_t node = runs_.size() - 1; node > 0; --node) play(node);
  }
  const size_t winner = heads_[1].run;
  std::deque<Item>& run = runs_[winner];
  if (run.empty()) return std::nullopt;
  const Item least = run.front();
  run.pop_front();
  if (run.size() > 2) {
    prefetch_line(&run[2]);
    if (run.front().number == least.number) prefetch_line(run[1].field);  // equal numbers are ordered by their fields
  }
  const size_t leaf = heads_.size() / 2 + winner;
  heads_[leaf] = head_of(winner);
  for (size_t node = leaf / 2; node > 0; node /= 2) play(node);
  return least;
}

}  // namespace mneme::kv
