// Reads the trees of large values for the running unit. Requests the pages that are missing, and tells the meter what
// must stay in memory.
//
// Gaps. In a lane (core/kv/costs/lane.h), a function waits for the files, and its leaf stays until the unit ends.
// Outside a lane it notes a miss. find() and reach() then go on as if the field were absent, so one attempt gathers
// many misses. The other functions cannot pretend, and throw Meter::Stop.
//
// Budget. The borders of pages differ between replicas. So the meter counts nominal pages: a value is divided by rank
// into parts of Tuning::nominal_page_bytes, as if all its fields had the same size, and a unit pays once for each part
// that it touches. Its first lookups are free, and a long field counts by itself. Pages that a unit only passes take no
// memory, so they may be evicted. A unit that passes a value again therefore pays for loading it again.
#pragma once

#include "core/kv/costs/work.h"
#include "core/kv/pages/prefetch.h"
#include "core/kv/table/residency.h"

namespace mneme::kv {

class Pager {
 public:
  // All arguments outlive this object.
  Pager(const Tuning& tuning, Meter& meter, Residency& residency)
      : tuning_(tuning), meter_(meter), residency_(residency) {}

  const Field* find(const LargeValue& value, std::string_view name);  // Returns null if there is no such field.
  const Field* find_item(const LargeValue& value, FieldKey key);      // Like find(), in the tree by value.
  // Returns FieldKey::number of an item in the tree by value. The meter does not count the leaf.
  uint64_t number_at(const LargeValue& value, size_t rank);
  const Field& nth(const LargeValue& value, size_t rank);
  size_t lower_bound(const LargeValue& value, Order order, FieldKey key);
  // Calls fn(item) for the ranks until it returns false. `ranks.end` may exceed the size.
  template <class Fn>
  void visit(const LargeValue& value, Order order, RankSpan ranks, Viewed viewed, Fn fn);

  // Gets the leaves that Fields::exchange() needs to give the name this value, or to remove it.
  void reach(const LargeValue& value, std::string_view name, std::optional<std::string_view> new_value);
  void reach_item(const LargeValue& value, FieldKey key);  // Like reach(), for a key of the tree by value.
  // Gets all inner pages above these ranks. They stay only until the unit next suspends.
  void reach_inner_pages(const LargeValue& value, RankSpan ranks);

 private:
  bool counts_lookup(const Fields& fields) {
    return fields.generation.is_paged() && meter_.count_lookup() >= tuning_.free_lookups;
  }
  void hold(TreePage& leaf) const {
    if (meter_.lane() != nullptr) leaf.holder = meter_.lane_number();
  }
  FieldTree::Place leaf_for(const LargeValue& value, Order order, FieldKey key, bool is_counted,
                            bool is_ranked = false);
  TreePage& leaf_at(const LargeValue& value, Order order, size_t& rank, RankSpan ahead);
  void load_ranks(const LargeValue& value, Order order, RankSpan ranks, size_t least_height,
                  std::shared_ptr<Demand>& demand);
  const Field* find_counted(const LargeValue& value, std::string_view name, bool is_counted);
  RankSpan read_ahead(RankSpan left, size_t visited) const;
  bool has_long_fields(const Fields& fields) const;
  bool passes_again(const LargeValue& value);
  RankSpan charge_page(const LargeValue& value, Order order, size_t rank);
  void charge_if_long(const LargeValue& value, const Field& field) {
    constexpr size_t kLongestShortField = 256;
    if (field.bytes() > kLongestShortField) charge_field(value, field);
  }
  void charge_field(const LargeValue& value, const Field& field);
  void charge_lookup(const LargeValue& value, Order order, size_t rank, const Field& field) {
    if (counts_lookup(*value.fields)) charge_page(value, order, rank);
    charge_if_long(value, field);
  }

  const Tuning& tuning_;
  Meter& meter_;
  Residency& residency_;
};

template <class Fn>
void Pager::visit(const LargeValue& value, Order order, RankSpan ranks, Viewed viewed, Fn fn) {
  const bool forward = ranks.direction == Direction::kForward;
  const bool keeps = viewed == Viewed::kUntilWritten && value.fields->generation.is_paged();
  const bool repeats = viewed == Viewed::kInPassing && passes_again(value);
  ranks.end = std::min(ranks.end, value.fields->tree(order).size());
  RankSpan charged;
  for (size_t visited = 0; ranks.begin < ranks.end;) {
    size_t first = forward ? ranks.begin : ranks.end - 1;
    size_t place = first;
    TreePage& leaf = leaf_at(value, order, place, read_ahead(ranks, visited));
    // The first leaf stays, like that of any lookup.
    if (visited == 0) charge_lookup(value, order, first, *leaf.items[place].field);
    const bool releases = visited > 0 && !keeps && meter_.lane() != nullptr && leaf.holder != meter_.lane_number();
    hold(leaf);
    const size_t count = std::min(ranks.end - ranks.begin, forward ? leaf.items.size() - place : place + 1);
    const std::span<const TreePage::Item> items(&leaf.items[forward ? place : place + 1 - count], count);
    for (const TreePage::Item& item : items) prefetch_line(item.field);
    bool goes_on = true;
    for (size_t i = 0; goes_on && i < count; ++i, ++visited) {
      const TreePage::Item item = items[forward ? i : count - 1 - i];
      const size_t rank = forward ? ranks.begin++ : --ranks.end;
      if (keeps && (rank < charged.begin || rank >= charged.end)) charged = charge_page(value, order, rank);
      if (keeps) charge_if_long(value, *item.field);
      if (repeats) meter_.charge(work_of_passing_again(item.field->bytes()));
      goes_on = fn(item);
    }
    // Look the leaf up again, because a save may have moved it while a read was suspended.
    if (releases) value.fields->tree(order).page_at(first).holder = 0;
    if (!goes_on) return;
  }
}

}  // namespace mneme::kv
