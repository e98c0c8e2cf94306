#include "core/kv/table/field_tree.h"

#include <numeric>
#include <utility>

#include "core/base/check.h"

namespace mneme::kv {

namespace {

constexpr size_t kLeafGrowth = 8;  // doubling would leave a third of the leaves' memory unused

template <class T>
auto iterator_at(std::vector<T>& all, size_t at) {
  return all.begin() + static_cast<ptrdiff_t>(at);
}

// Moves the elements of `from` that are at `at` or later to the end of `to`.
template <class T>
void move_tail(std::vector<T>& from, size_t at, std::vector<T>& to) {
  if (at >= from.size()) return;
  to.reserve(to.size() + from.size() - at);
  std::move(iterator_at(from, at), from.end(), std::back_inserter(to));
  from.resize(at);
  from.shrink_to_fit();
}

}  // namespace

Field* Field::make(Heap& heap, std::string_view name, std::string_view value) {
  auto* field = new (heap.allocate(sizeof(Field) + name.size() + value.size()))
      Field{static_cast<uint32_t>(name.size()), static_cast<uint32_t>(value.size())};
  std::ranges::copy(value, std::ranges::copy(name, reinterpret_cast<char*>(field + 1)).out);
  return field;
}

void Field::destroy(Heap& heap, Field* field) {
  if (field != nullptr) heap.release(field, sizeof(Field) + field->name_size + field->value_size);
}

// The first item that is not less than the key.
size_t FieldTree::Node::place_of(Key key) const {
  // Lists and streams are mostly used at their ends.
  if (items.empty() || key.number < items.front().number) return 0;
  if (items.back().number < key.number) return items.size();
  // Counting has no branch to mispredict, and its cache misses overlap.
  constexpr size_t kStride = 4;  // items of a cache line
  size_t place = 0;
  for (size_t i = kStride - 1; i < items.size(); i += kStride) place += items[i].number < key.number ? kStride : 0;
  for (size_t i = place, end = std::min(place + kStride, items.size()); i < end; ++i)
    place += items[i].number < key.number ? 1 : 0;
  auto is_less = [key](const Item& item) { return item.number == key.number && item.field->name() < key.name; };
  if (place == items.size() || !is_less(items[place])) return place;
  const std::span<const Item> rest = std::span(items).subspan(place);
  return place + static_cast<size_t>(std::ranges::partition_point(rest, is_less) - rest.begin());
}

bool FieldTree::Node::has_at(size_t place, Key key) const {
  return place < items.size() && items[place].number == key.number && items[place].field->name() == key.name;
}

size_t FieldTree::Node::child_for(Key key) const {
  const size_t place = place_of(key);
  return place == 0 || has_at(place, key) ? place : place - 1;
}

Field* FieldTree::find(Key key) const {
  const Node* node = &root_;
  while (!node->is_leaf()) node = &node->children[node->child_for(key)];
  const size_t place = node->place_of(key);
  return node->has_at(place, key) ? node->items[place].field : nullptr;
}

size_t FieldTree::lower_bound(Key key) const {
  size_t rank = 0;
  const Node* node = &root_;
  while (!node->is_leaf()) {
    prefetch_line(node->counts.data());
    const size_t child = node->child_for(key);
    rank = std::accumulate(node->counts.data(), node->counts.data() + child, rank);
    node = &node->children[child];
  }
  return rank + node->place_of(key);
}

std::span<const FieldTree::Item> FieldTree::leaf_with(size_t& rank) const {
  const Node* node = &root_;
  while (!node->is_leaf()) {
    size_t child = 0;
    while (rank >= node->counts[child]) rank -= node->counts[child++];
    node = &node->children[child];
  }
  return node->items;
}

const Field& FieldTree::nth(size_t rank) const {
  CHECK(rank < size_);
  if (rank == size_ - 1) {  // saves adding up all counts
    const Node* node = &root_;
    while (!node->is_leaf()) node = &node->children.back();
    return *node->items.back().field;
  }
  const std::span<const Item> leaf = leaf_with(rank);
  return *leaf[rank].field;
}

Field* FieldTree::Node::exchange_in_leaf(Key key, Field* field) {
  const size_t place = place_of(key);
  if (!has_at(place, key)) {
    if (field == nullptr) return nullptr;
    if (items.size() == items.capacity()) items.reserve(items.size() + kLeafGrowth);
    items.insert(iterator_at(items, place), {key.number, field});
    return nullptr;
  }
  Field* const old = std::exchange(items[place].field, field);
  if (field == nullptr) items.erase(iterator_at(items, place));
  if (items.size() + 3 * kLeafGrowth < items.capacity()) items.shrink_to_fit();
  return old;
}

// May leave this node with too many or too few items, which its parent corrects.
Field* FieldTree::Node::exchange(Key key, Field* field, size_t node_items) {
  if (is_leaf()) return exchange_in_leaf(key, field);
  size_t at = child_for(key);
  Field* const old = children[at].exchange(key, field, node_items);
  counts[at] += field != nullptr ? 1 : 0;
  counts[at] -= old != nullptr ? 1 : 0;
  items[at] = children[at].items.front();
  if (children[at].items.size() < std::max<size_t>(node_items / 4, 2)) {
    at = std::min(at, children.size() - 2);
    join_children(at);
  }
  if (children[at].items.size() > node_items) split_child(at);
  return old;
}

void FieldTree::Node::split_child(size_t at) {
  Node& lower = children[at];
  Node upper;
  const size_t half = lower.items.size() / 2;
  move_tail(lower.items, half, upper.items);
  move_tail(lower.children, half, upper.children);
  move_tail(lower.counts, half, upper.counts);
  const uint32_t count = upper.is_leaf() ? static_cast<uint32_t>(upper.items.size())
                                         : std::accumulate(upper.counts.begin(), upper.counts.end(), uint32_t{0});
  counts[at] -= count;
  counts.insert(iterator_at(counts, at + 1), count);
  items.insert(iterator_at(items, at + 1), upper.items.front());
  children.insert(iterator_at(children, at + 1), std::move(upper));
}

// Joins the children `at` and `at` + 1.
void FieldTree::Node::join_children(size_t at) {
  move_tail(children[at + 1].items, 0, children[at].items);
  move_tail(children[at + 1].children, 0, children[at].children);
  move_tail(children[at + 1].counts, 0, children[at].counts);
  counts[at] += counts[at + 1];
  erase_child(at + 1);
}

void FieldTree::Node::erase_child(size_t at) {
  items.erase(iterator_at(items, at));
  children.erase(iterator_at(children, at));
  counts.erase(iterator_at(counts, at));
}

void FieldTree::split_root() {
  Node above{.items = {root_.items.front()}, .counts = {static_cast<uint32_t>(size_)}};
  above.children.push_back(std::move(root_));
  above.split_child(0);
  root_ = std::move(above);
}

void FieldTree::Node::append(Item item, size_t node_items) {
  if (is_leaf()) return items.push_back(item);
  children.back().append(item, node_items);
  ++counts.back();
  if (children.back().items.size() > node_items) split_child(children.size() - 1);
}

void FieldTree::append(Item item, size_t node_items) {
  root_.append(item, node_items);
  ++size_;
  if (root_.items.size() > node_items) split_root();
}

Field* FieldTree::exchange(Key key, Field* field, size_t node_items) {
  Field* const old = root_.exchange(key, field, node_items);
  size_ += field != nullptr ? 1 : 0;
  size_ -= old != nullptr ? 1 : 0;
  if (root_.items.size() > node_items) {
    split_root();
  } else if (root_.children.size() == 1) {
    Node only = std::move(root_.children.front());
    root_ = std::move(only);
  }
  return old;
}

std::vector<FieldTree::Item> FieldTree::Node::take_leaf() {
  if (is_leaf()) return std::exchange(items, {});
  std::vector<Item> leaf = children.back().take_leaf();
  if (children.back().items.empty()) erase_child(children.size() - 1);
  return leaf;
}

std::vector<FieldTree::Item> FieldTree::take_leaf() {
  std::vector<Item> leaf = root_.take_leaf();
  size_ -= leaf.size();
  return leaf;
}

}  // namespace mneme::kv
