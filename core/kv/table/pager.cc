#include "core/kv/table/pager.h"

#include "core/kv/table/demand.h"

namespace mneme::kv {

namespace {

// Identifies a value for the meter. The same on all replicas, unlike the generation.
uint64_t id_of(const LargeValue& value) { return hash_of_key(value.key) + value.fields->space; }

uint64_t mean_bytes(const Fields& fields) { return fields.sums().bytes / fields.size(); }

}  // namespace

// --- Budget

// Returns the ranks of the nominal page.
RankSpan Pager::charge_page(const LargeValue& value, Order order, size_t rank) {
  const ElementSums& sums = value.fields->tree(order).root.link.sums;
  if (sums.count == 0) return {};
  const size_t fields = std::max<size_t>(tuning_.nominal_page_bytes / (sums.bytes / sums.count), 1);
  const size_t page = std::min(rank, sums.count - 1) / fields;
  meter_.keep_pages(fold(id_of(value), 2 * page + static_cast<size_t>(order)),
                    std::min<uint64_t>(tuning_.nominal_page_bytes, sums.bytes));
  return {page * fields, (page + 1) * fields};
}

// The first pass of a unit is not noted, because most units have no other.
bool Pager::passes_again(const LargeValue& value) {
  return value.fields->generation.is_paged() && meter_.count_pass() > 0 && !meter_.note_pass(mix(id_of(value)));
}

void Pager::charge_field(const LargeValue& value, const Field& field) {
  if (!value.fields->generation.is_paged()) return;
  if (field.bytes() > tuning_.nominal_page_bytes)
    meter_.keep({xxh3(field.name(), id_of(value))}, field.bytes());
  else if (field.bytes() * value.fields->size() > 4 * value.fields->sums().bytes)
    meter_.keep_pages(xxh3(field.name(), id_of(value)), field.bytes());
}

// If true, the search for any name, even an absent one, is likely to load a long field.
bool Pager::has_long_fields(const Fields& fields) const {
  return fields.sums().bytes > fields.size() * tuning_.nominal_page_bytes && fields.generation.is_paged() &&
         !is_sorted_by_name(fields.type());
}

// --- By key

// After a miss, the result's page is null.
FieldTree::Place Pager::leaf_for(const LargeValue& value, Order order, FieldKey key, bool is_counted, bool is_ranked) {
  FieldTree& tree = value.fields->tree(order);
  is_ranked |= is_counted;
  FieldTree::Place place = tree.place_for(key, is_ranked);
  for (std::shared_ptr<Demand> demand; place.page->is_gap(); place = tree.place_for(key, is_ranked))
    if (!residency_.load_pages(value, {order, OwnedFieldKey::of(key)}, demand)) return {};
  hold(*place.page);
  if (is_counted) charge_page(value, order, place.rank);
  return place;
}

const Field* Pager::find_counted(const LargeValue& value, std::string_view name, bool is_counted) {
  Fields& fields = *value.fields;
  const FieldKey key = key_of(fields.type(), Order::kByName, {name});
  const FieldTree::Place place = leaf_for(value, Order::kByName, key, is_counted);
  if (place.page == nullptr) return nullptr;
  if (place.page->has_at(place.at, key)) return place.page->items[place.at].field;
  if (has_long_fields(fields))
    meter_.keep({fold(id_of(value), fields.tree(Order::kByName).lower_bound(key) % fields.size())}, mean_bytes(fields));
  return nullptr;
}

const Field* Pager::find(const LargeValue& value, std::string_view name) {
  const Field* field = find_counted(value, name, counts_lookup(*value.fields));
  if (field != nullptr) charge_if_long(value, *field);
  return field;
}

const Field* Pager::find_item(const LargeValue& value, FieldKey key) {
  const FieldTree::Place place = leaf_for(value, Order::kByValue, key, counts_lookup(*value.fields));
  return place.page != nullptr && place.page->has_at(place.at, key) ? place.page->items[place.at].field : nullptr;
}

size_t Pager::lower_bound(const LargeValue& value, Order order, FieldKey key) {
  const FieldTree::Place place = leaf_for(value, order, key, counts_lookup(*value.fields), /*is_ranked=*/true);
  if (place.page == nullptr) throw Meter::Stop();
  return place.rank;
}

void Pager::reach(const LargeValue& value, std::string_view name, std::optional<std::string_view> new_value) {
  const Fields& fields = *value.fields;
  const bool is_counted = counts_lookup(fields);
  if (!is_counted && !fields.may_have_gaps && !has_long_fields(fields)) return;
  const Field* old = find_counted(value, name, is_counted);
  if (fields.type() != Type::kSortedSet) return;
  for (const auto score : {old != nullptr ? std::optional(old->value()) : std::nullopt, new_value})
    if (score) leaf_for(value, Order::kByValue, key_of(fields.type(), Order::kByValue, {name, *score}), is_counted);
}

void Pager::reach_item(const LargeValue& value, FieldKey key) {
  if (const bool is_counted = counts_lookup(*value.fields); is_counted || value.fields->may_have_gaps)
    leaf_for(value, Order::kByValue, key, is_counted);
}

// --- By rank

// A visit with a distant end often stops early, so it reads ahead only as far as it has come.
RankSpan Pager::read_ahead(RankSpan left, size_t visited) const {
  if (left.end - left.begin <= tuning_.short_visit_fields) return left;
  const size_t count = std::min(left.end - left.begin, 1 + 8 * visited);
  if (left.direction == Direction::kForward) return {left.begin, left.begin + count};
  return {left.end - count, left.end, left.direction};
}

void Pager::load_ranks(const LargeValue& value, Order order, RankSpan ranks, size_t least_height,
                       std::shared_ptr<Demand>& demand) {
  const FieldTree::Gap gap = *value.fields->tree(order).first_gap(ranks, least_height);
  const WantedPages wanted{order, OwnedFieldKey::of(gap.bound), ranks, gap.rank, least_height};
  if (!residency_.load_pages(value, wanted, demand)) throw Meter::Stop();
}

// `ahead` begins with `rank`, which becomes a place in the leaf.
TreePage& Pager::leaf_at(const LargeValue& value, Order order, size_t& rank, RankSpan ahead) {
  for (std::shared_ptr<Demand> demand;; load_ranks(value, order, ahead, 0, demand)) {
    size_t place = rank;
    TreePage& page = value.fields->tree(order).page_at(place);
    if (page.is_gap()) continue;
    rank = place;
    return page;
  }
}

const Field& Pager::nth(const LargeValue& value, size_t rank) {
  const Order order = order_of_ranks(value.fields->type());
  size_t place = rank;
  TreePage& leaf = leaf_at(value, order, place, {rank, rank + 1});
  hold(leaf);
  charge_lookup(value, order, rank, *leaf.items[place].field);
  return *leaf.items[place].field;
}

uint64_t Pager::number_at(const LargeValue& value, size_t rank) {
  const TreePage& leaf = leaf_at(value, Order::kByValue, rank, {rank, rank + 1});
  return leaf.items[rank].number;
}

void Pager::reach_inner_pages(const LargeValue& value, RankSpan ranks) {
  for (std::shared_ptr<Demand> demand; value.fields->tree(Order::kByName).first_gap(ranks, 1);)
    load_ranks(value, Order::kByName, ranks, 1, demand);
}

}  // namespace mneme::kv
