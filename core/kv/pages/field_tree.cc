#include "core/kv/pages/field_tree.h"

#include <numeric>
#include <utility>

#include "core/base/check.h"
#include "core/kv/pages/prefetch.h"

namespace mneme::kv {

namespace {

// Vectors grow by this many items; doubling would leave a third of the pages' memory unused.
constexpr size_t kPageGrowth = 8;

template <class T>
auto iterator_at(std::vector<T>& all, size_t at) {
  return all.begin() + static_cast<ptrdiff_t>(at);
}

template <class T>
void insert_at(std::vector<T>& all, size_t at, T one) {
  if (all.size() == all.capacity()) all.reserve(all.size() + kPageGrowth);
  all.insert(iterator_at(all, at), std::move(one));
}

// Moves the elements of `from` that are at `at` or later to the end of `to`.
template <class T>
void move_tail(std::vector<T>& from, size_t at, std::vector<T>& to) {
  to.reserve(to.size() + from.size() - at);
  std::move(iterator_at(from, at), from.end(), std::back_inserter(to));
  from.resize(at);
  from.shrink_to_fit();
}

void move_items(TreePage& from, size_t at, TreePage& to, ElementSums sums) {
  from.link.sums -= sums;
  to.link.sums += sums;
  move_tail(from.items, at, to.items);
  if (from.is_leaf()) return;
  move_tail(from.inner->children, at, to.inner->children);
  move_tail(from.inner->counts, at, to.inner->counts);
  from.count_bounds();
  to.count_bounds();
}

TreePage empty_page(uint64_t height) {
  return {.inner = height > 0 ? std::make_unique<TreePage::Inner>() : nullptr, .link = {.height = height}};
}

// The shortest key that is above `low` and not above `high`.
FieldKey key_between(FieldKey low, FieldKey high) {
  if (low.number != high.number) return {high.number};
  const auto common = static_cast<size_t>(std::ranges::mismatch(low.name, high.name).in1 - low.name.begin());
  return {high.number, high.name.substr(0, common + 1)};
}

// Finds the middle by bytes, not by count, so that a long field soon has a leaf of its own.
size_t middle_of_leaf(const TreePage& leaf) {
  for (const TreePage::Item& item : leaf.items) prefetch_line(item.field);
  size_t place = 1;
  for (uint64_t bytes = leaf.items[0].field->bytes(); place + 1 < leaf.items.size(); ++place) {
    bytes += leaf.items[place].field->bytes();
    if (2 * bytes > leaf.link.sums.bytes) break;
  }
  return place;
}

// `place` has the bound and first rank of `page`.
std::optional<FieldTree::Gap> first_gap_in(const TreePage& page, FieldTree::Gap place, RankSpan ranks,
                                           size_t least_height) {
  if (page.link.height < least_height) return std::nullopt;
  if (page.is_gap()) return FieldTree::Gap{page.link, place.bound, place.rank};
  if (page.link.height == least_height) return std::nullopt;
  const bool forward = ranks.direction == Direction::kForward;
  size_t passed = 0;
  for (size_t i = 0; i < page.items.size(); ++i) {
    const size_t at = forward ? i : page.items.size() - 1 - i;
    const size_t count = page.inner->counts[at];
    const size_t rank = place.rank + (forward ? passed : page.count() - passed - count);
    passed += count;
    if (rank >= ranks.end || rank + count <= ranks.begin) continue;
    const FieldKey bound = at > 0 ? page.items[at].key() : place.bound;
    if (auto gap = first_gap_in(page.child(at), {{}, bound, rank}, ranks, least_height)) return gap;
  }
  return std::nullopt;
}

// Tests the flag first, because a needless store would make the CPU write the cache line back.
TreePage* marked_as_used(TreePage& page) {
  if (!page.used) page.used = true;
  return &page;
}

}  // namespace

// --- Searching

TreePage& FieldTree::page_at(size_t& rank) {
  CHECK(rank < size());
  TreePage* page = marked_as_used(root);
  while (page->inner) {
    const std::vector<uint64_t>& counts = page->inner->counts;
    size_t at = 0;
    if (size_t first = page->count(); 2 * rank >= first) {
      for (at = counts.size(); first > rank;) first -= counts[--at];
      rank -= first;
    } else {
      while (rank >= counts[at]) rank -= counts[at++];
    }
    page = marked_as_used(page->child(at));
  }
  return *page;
}

FieldTree::Place FieldTree::place_for(FieldKey key, bool is_ranked) {
  size_t rank = 0;
  TreePage* page = marked_as_used(root);
  while (page->inner) {
    const uint64_t* counts = page->inner->counts.data();
    if (is_ranked) prefetch_line(counts);
    const size_t at = page->child_for(key);
    TreePage* const child = &page->child(at);
    prefetch_line(child);
    if (is_ranked) rank = std::accumulate(counts, counts + at, rank);
    page = marked_as_used(*child);
  }
  const size_t at = page->place_of(key);
  return {page, at, rank + at};
}

std::optional<FieldTree::Gap> FieldTree::first_gap(RankSpan ranks, size_t least_height) const {
  return first_gap_in(root, {}, ranks, least_height);
}

// --- Splitting and joining

// Whether a page of the same height as `page` may have this size. Each half of a split inner page needs two children,
// so that the tree branches.
bool FieldTree::fits(const TreePage& page, size_t items, uint64_t own_bytes) const {
  const size_t unsplittable = page.is_leaf() ? 1 : 3;
  return items <= unsplittable || (items <= ledger_.heap.tree_node_items && own_bytes <= ledger_.heap.page_bytes);
}

// This and erase_child() leave the sums of `page` as they are.
void FieldTree::insert_child(TreePage& page, size_t at, Item bound, TreePage child) {
  ledger_.rewrite(page);
  ledger_.heap.resized(0, TreePage::kChildBytes);
  insert_at(page.items, at, bound);
  insert_at(page.inner->counts, at, child.count());
  insert_at(page.inner->children, at, std::move(child));
  page.inner->bound_bytes += bound.name().size();
}

// The range of the child goes to its lower neighbour, if it has one.
void FieldTree::erase_child(TreePage& page, size_t at) {
  ledger_.rewrite(page);
  ledger_.heap.resized(TreePage::kChildBytes, 0);
  ledger_.discard(std::move(page.child(at)));
  const auto bound = iterator_at(page.items, std::max<size_t>(at, 1));
  Field::release(ledger_.heap, bound->field);
  page.items.erase(bound);
  page.count_bounds();
  page.inner->counts.erase(iterator_at(page.inner->counts, at));
  page.inner->children.erase(iterator_at(page.inner->children, at));
}

// Moves the items from `place` on to a new child. `bound` is only for a leaf, one of whose halves may be empty. The
// other half then stays as it is stored.
void FieldTree::split_child(TreePage& page, size_t at, size_t place, FieldKey bound) {
  TreePage& lower = page.child(at);
  TreePage upper = empty_page(lower.link.height);
  if (place == 0) {
    std::swap(lower, upper);
  } else if (place < lower.items.size()) {
    ElementSums sums;
    for (size_t i = place; i < lower.items.size(); ++i)
      sums += lower.is_leaf() ? lower.items[i].field->sums() : lower.child(i).link.sums;
    ledger_.rewrite(lower);
    move_items(lower, place, upper, sums);
  }
  page.inner->counts[at] = lower.count();
  const Item item = upper.is_leaf() ? TreePage::make_bound(ledger_.heap, bound) : std::exchange(upper.items[0], {});
  upper.count_bounds();
  insert_child(page, at + 1, item, std::move(upper));
}

void FieldTree::split_if_full(TreePage& page, size_t at) {
  const TreePage& child = page.child(at);
  if (child.is_gap() || fits(child)) return;
  const size_t place = child.is_leaf() ? middle_of_leaf(child) : child.items.size() / 2;
  split_child(page, at, place, key_between(child.items[place - 1].key(), child.items[place].key()));
  split_if_full(page, at + 1);
  split_if_full(page, at);
}

// Joins the children `at` and `at` + 1.
void FieldTree::join_children(TreePage& page, size_t at) {
  TreePage& lower = page.child(at);
  TreePage& upper = page.child(at + 1);
  if (lower.items.empty()) std::swap(lower, upper);
  if (!upper.items.empty()) {
    if (!upper.is_leaf()) upper.items[0] = std::exchange(page.items[at + 1], {});
    ledger_.rewrite(upper);
    ledger_.rewrite(lower);
    move_items(upper, 0, lower, upper.link.sums);
  }
  ledger_.make_dirty(lower);
  page.inner->counts[at] = lower.count();
  erase_child(page, at + 1);
}

bool FieldTree::join_if_possible(TreePage& page, size_t at) {
  if (at + 1 >= page.items.size()) return false;
  const TreePage& lower = page.child(at);
  const TreePage& upper = page.child(at + 1);
  if (lower.is_gap() || upper.is_gap() ||
      !fits(lower, lower.items.size() + upper.items.size(),
            lower.own_bytes() + upper.own_bytes() + (lower.is_leaf() ? 0 : page.items[at + 1].name().size())))
    return false;
  join_children(page, at);
  return true;
}

// Makes the page the only child of a new one.
void FieldTree::raise(TreePage& page) {
  TreePage child = std::exchange(page, empty_page(page.link.height + 1));
  page.link.sums = child.link.sums;
  insert_child(page, 0, {}, std::move(child));
}

void FieldTree::settle_root() {
  while (!root.is_gap() && !fits(root)) {
    raise(root);
    split_if_full(root, 0);
  }
  while (root.inner && root.items.size() == 1) {
    TreePage only = std::exchange(root.child(0), {});
    ledger_.discard(std::exchange(root, std::move(only)));
  }
}

void FieldTree::drop_empty_children(TreePage& page) {
  for (size_t at = page.items.size(); at-- > 0;)
    if (page.inner->counts[at] == 0) erase_child(page, at);
}

// --- Single fields

struct FieldTree::Change {
  FieldKey key;
  Field* field;
  bool is_at_end = true;    // The path has only last children so far.
  bool is_at_front = true;  // The path has only first children so far.
  Field* old = nullptr;
  ElementSums difference;
};

void FieldTree::change_leaf(TreePage& leaf, Change& wanted) {
  const size_t place = leaf.place_of(wanted.key);
  Field* const field = wanted.field;
  Field* const old = wanted.old = leaf.has_at(place, wanted.key) ? leaf.items[place].field : nullptr;
  if (field != nullptr) wanted.difference += field->sums();
  if (old != nullptr) wanted.difference -= old->sums();
  leaf.link.sums += wanted.difference;
  if (leaf.link.number == 0 && static_cast<int64_t>(wanted.difference.bytes) > 0)
    ledger_.added_bytes += wanted.difference.bytes;
  if (field != nullptr && old != nullptr) {
    leaf.items[place].field = field;
    ledger_.note_change(leaf,
                        [&](std::string& part) { append_replacement(part, place, old->value(), field->value()); });
  } else if (field != nullptr) {
    insert_at(leaf.items, place, {wanted.key.number, field});
    ledger_.heap.resized(0, TreePage::kItemBytes);
    ledger_.note_change(leaf, [&](std::string& part) { append_insertion(part, place, field->view()); });
  } else if (old != nullptr) {
    leaf.items.erase(iterator_at(leaf.items, place));
    if (leaf.items.size() + 3 * kPageGrowth < leaf.items.capacity()) leaf.items.shrink_to_fit();
    ledger_.heap.resized(TreePage::kItemBytes, 0);
    ledger_.note_change(leaf, [&](std::string& part) { append_erasure(part, place); });
  }
}

// The leaf `at` is full. At an end of the tree, or beside one long field, a new field begins another leaf. So the pages
// of a queue are full, and are written once.
void FieldTree::add_leaf_for(TreePage& page, size_t at, const Change& wanted) {
  const std::vector<Item>& items = page.child(at).items;
  const bool is_single = items.size() == 1;
  if ((is_single || wanted.is_at_end) && items.back().key() < wanted.key)
    split_child(page, at, items.size(), key_between(items.back().key(), wanted.key));
  else if ((is_single || wanted.is_at_front) && wanted.key < items.front().key())
    split_child(page, at, 0, key_between(wanted.key, items.front().key()));
}

// May leave the page with too many or too few items, which its parent corrects.
void FieldTree::change(TreePage& page, Change& wanted) {
  CHECK(!page.is_gap());
  page.used = true;
  if (page.is_leaf()) return change_leaf(page, wanted);
  size_t at = page.child_for(wanted.key);
  wanted.is_at_front &= at == 0;
  wanted.is_at_end &= at + 1 == page.items.size();
  if (const TreePage& leaf = page.child(at);
      leaf.is_leaf() && wanted.field != nullptr &&
      !fits(leaf, leaf.items.size() + 1, leaf.link.sums.bytes + wanted.field->bytes())) {
    add_leaf_for(page, at, wanted);
    at = page.child_for(wanted.key);
  }
  TreePage& child = page.child(at);
  change(child, wanted);
  if (wanted.field == nullptr && wanted.old == nullptr) return;
  ledger_.make_dirty(page);
  page.link.sums += wanted.difference;
  if (wanted.difference.count != 0) page.inner->counts[at] = child.count();
  const bool has_shrunk = static_cast<int64_t>(wanted.difference.bytes) < 0;
  if (!has_shrunk || !fits(child, 4 * child.items.size(), 4 * child.own_bytes())) return split_if_full(page, at);
  if (at == 0 || !join_if_possible(page, at - 1)) join_if_possible(page, at);
}

Field* FieldTree::exchange(FieldKey key, Field* field) {
  // Give the leaf a parent, so that add_leaf_for() applies: a long field is then not written again when it gets a
  // neighbour.
  if (field != nullptr && root.is_leaf() && root.items.size() == 1) raise(root);
  Change wanted{key, field};
  change(root, wanted);
  // A root that came from a replica with larger pages stays whole until a change causes it to be saved.
  if (field != nullptr || wanted.old != nullptr) settle_root();
  return wanted.old;
}

// --- Many fields

void FieldTree::append_below(TreePage& page, TreePage leaf) {
  const size_t last = page.items.size() - 1;
  page.link.sums += leaf.link.sums;
  if (page.link.height == 1) {
    const Item bound =
        TreePage::make_bound(ledger_.heap, key_between(page.child(last).items.back().key(), leaf.items[0].key()));
    return insert_child(page, last + 1, bound, std::move(leaf));
  }
  page.inner->counts[last] += leaf.count();
  append_below(page.child(last), std::move(leaf));
  split_if_full(page, last);
}

void FieldTree::append(std::span<const Item> items) {
  TreePage leaf{.items = {items.begin(), items.end()}};
  for (const Item& item : items) leaf.link.sums += item.field->sums();
  ledger_.heap.resized(0, items.size() * TreePage::kItemBytes);
  if (size() == 0) {
    root = std::move(leaf);
    return;
  }
  if (root.is_leaf()) raise(root);
  append_below(root, std::move(leaf));
  settle_root();
}

// Splits the pages below `page`, so that one of its children begins exactly at the key. Returns that child's place.
size_t FieldTree::make_border(TreePage& page, FieldKey key) {
  CHECK(!page.is_gap());
  if (page.is_leaf()) return page.place_of(key);
  const size_t at = page.child_for(key);
  if (page.has_at(at, key)) return at;
  split_child(page, at, make_border(page.child(at), key), key);
  return at + 1;
}

// Reverses make_border(), as far as the pages on both sides are in memory.
void FieldTree::remove_border(TreePage& page, FieldKey key) {
  if (!page.inner) return;
  ledger_.make_dirty(page);
  size_t at = page.child_for(key);
  if (page.has_at(at, key)) {
    --at;
    if (!page.child(at).inner || !page.child(at + 1).inner) {
      join_if_possible(page, at);
      return;
    }
    join_children(page, at);
  }
  remove_border(page.child(at), key);
  split_if_full(page, at);
}

// Under a new root, two borders make the range the second of three children.
void FieldTree::exchange_range(FieldKey from, FieldKey to, TreePage& subtree) {
  while (subtree.link.height < root.link.height) raise(subtree);
  while (root.link.height <= subtree.link.height) raise(root);
  make_border(root, from);
  make_border(root, to);
  root.link.sums += subtree.link.sums;
  root.inner->counts[1] = subtree.count();
  std::swap(root.child(1), subtree);
  root.link.sums -= subtree.link.sums;
  remove_border(root, from);
  remove_border(root, to);
  settle_root();
}

}  // namespace mneme::kv
