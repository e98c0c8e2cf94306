#include "core/kv/pages/tree_page.h"

#include <span>

#include "core/base/check.h"
#include "core/kv/pages/prefetch.h"

namespace mneme::kv {

namespace {

class DiscardedPage final : public Garbage {
 public:
  DiscardedPage(Heap& heap, TreePage page) : heap_(heap), page_(std::move(page)) {}
  ~DiscardedPage() override {
    ptrdiff_t work = PTRDIFF_MAX;
    page_.unload(heap_, work);
  }
  bool free_some(ptrdiff_t& work) override { return page_.unload(heap_, work); }

 private:
  Heap& heap_;
  TreePage page_;
};

// An upper bound on the size of the page if it is written whole.
uint64_t whole_bytes(const TreePage& page) {
  constexpr size_t kBytesOfChild = 64;
  return page.own_bytes() + (page.is_leaf() ? 0 : page.items.size() * kBytesOfChild);
}

}  // namespace

size_t TreePage::place_of(FieldKey key) const {
  // Lists and streams are mostly used at their ends.
  if (items.empty() || key.number < items.front().number) return 0;
  if (items.back().number < key.number) return items.size();
  // Counting has no branch to mispredict, and its cache misses overlap.
  constexpr size_t kStride = 4;  // The items in one cache line.
  size_t place = 0;
  for (size_t i = kStride - 1; i < items.size(); i += kStride) place += items[i].number < key.number ? kStride : 0;
  for (size_t i = place, end = std::min(place + kStride, items.size()); i < end; ++i)
    place += items[i].number < key.number ? 1 : 0;
  auto is_less = [key](const Item& item) { return item.number == key.number && item.name() < key.name; };
  if (place == items.size() || !is_less(items[place])) return place;
  const std::span<const Item> rest = std::span(items).subspan(place);
  return place + static_cast<size_t>(std::ranges::partition_point(rest, is_less) - rest.begin());
}

void TreePage::load(Heap& heap, Type type, Order order, const StoredPage& stored) {
  state = State::kClean;
  used = true;
  stored_bytes = static_cast<uint32_t>(stored.bytes);
  items.reserve(stored.elements.size());
  heap.resized(0, stored.elements.size() * (is_leaf() ? kItemBytes : kChildBytes));
  if (is_leaf()) {
    for (const FieldView field : stored.elements)
      items.push_back({key_of(type, order, field).number, Field::make(heap, field.name, field.value)});
    return;
  }
  inner = std::make_unique<Inner>();
  inner->children.reserve(stored.children.size());
  inner->counts.reserve(stored.children.size());
  for (size_t at = 0; at < stored.children.size(); ++at) {
    items.push_back(at == 0 ? Item() : make_bound(heap, FieldKey::decode(stored.elements[at].name)));
    inner->children.push_back({.state = State::kGap, .link = stored.children[at]});
    inner->counts.push_back(stored.children[at].sums.count);
  }
  count_bounds();
}

void TreePage::count_bounds() {
  if (!inner) return;
  inner->bound_bytes = 0;
  for (const Item& item : items) inner->bound_bytes += item.name().size();
}

bool TreePage::unload(Heap& heap, ptrdiff_t& work) {
  for (; inner && !inner->children.empty(); inner->children.pop_back())
    if (TreePage& last = inner->children.back(); !last.is_gap() && (work <= 0 || !last.unload(heap, work)))
      return false;
  for (const Item& item : items) prefetch_line(item.field);
  for (const Item& item : items) Field::release(heap, item.field);
  work -= std::ssize(items);
  heap.resized(items.size() * (is_leaf() ? kItemBytes : kChildBytes) + (changes ? changes->size() : 0), 0);
  *this = {.state = State::kGap, .link = link};
  return true;
}

void PageLedger::rewrite(TreePage& page) {
  make_dirty(page);
  if (page.link.number == 0) return;
  dropped.push_back(page.link.number);
  page.link.number = page.link.parts = page.stored_bytes = 0;
  clear_changes(page);
  added_bytes += whole_bytes(page);
}

std::string& PageLedger::changes_of(TreePage& page) {
  if (!page.changes) page.changes = std::make_unique<std::string>();
  return *page.changes;
}

void PageLedger::count_change(TreePage& page, size_t before) {
  const size_t bytes = page.changes->size();
  heap.resized(before, bytes);
  if (page.link.parts >= heap.page_parts || page.stored_bytes + bytes > max_stored_bytes(whole_bytes(page)))
    return rewrite(page);
  added_bytes += bytes - before;
}

void PageLedger::clear_changes(TreePage& page) {
  if (page.changes) heap.resized(std::exchange(page.changes, nullptr)->size(), 0);
}

void PageLedger::drop_numbers(const TreePage& page) {
  if (page.link.number != 0) {
    dropped.push_back(page.link.number);
    added_bytes += kPartOverheadBytes;
  }
  if (page.is_leaf()) return;
  CHECK(!page.is_gap());
  for (const TreePage& child : page.inner->children) drop_numbers(child);
}

void PageLedger::discard(TreePage page) {
  drop_numbers(page);
  auto work = static_cast<ptrdiff_t>(16 * heap.tree_node_items);
  if (!page.unload(heap, work)) heap.discard(std::make_unique<DiscardedPage>(heap, std::move(page)));
}

}  // namespace mneme::kv
