#include "core/kv/pages/fields.h"

#include "core/kv/pages/prefetch.h"
#include "core/kv/stored/deadline_format.h"

namespace mneme::kv {

namespace {

void release_item(Heap& heap, TreePage::Item item) {
  Field::release(heap, item.field);
  heap.resized(TreePage::kItemBytes, 0);
}

// The items that an unfinished FieldsBuilder leaves behind.
class UnsortedFields final : public Garbage {
 public:
  UnsortedFields(Heap& heap, ItemSorter items) : heap_(heap), items_(std::move(items)) {}
  ~UnsortedFields() override {
    ptrdiff_t work = PTRDIFF_MAX;
    UnsortedFields::free_some(work);
  }

  bool free_some(ptrdiff_t& work) override {
    for (; work > 0; --work) {
      const std::optional<TreePage::Item> item = items_.take();
      if (!item) return true;
      release_item(heap_, *item);
    }
    return false;
  }

 private:
  Heap& heap_;
  ItemSorter items_;
};

}  // namespace

Fields::Fields(Heap& heap, Type type) : ledger(heap), type_(type) { heap.resized(0, kBytes); }

Fields::~Fields() {
  ptrdiff_t work = PTRDIFF_MAX;
  Fields::free_some(work);
  ledger.heap.resized(kBytes, 0);
}

bool Fields::free_some(ptrdiff_t& work) {
  const bool is_empty = std::ranges::all_of(trees_, [&](FieldTree& one) { return one.root.unload(ledger.heap, work); });
  --work;
  return is_empty;
}

void Fields::open(const PageDirectory& directory) {
  may_have_gaps = true;
  ledger.last_page = directory.last_page;
  for (size_t at = 0; at < directory.roots.size(); ++at)
    trees_[at].root = {.state = TreePage::State::kGap, .link = directory.roots[at]};
  longest_field = directory.longest_field;
}

Fields::Replaced Fields::exchange(std::string_view name, Field* field) {
  if (field != nullptr) note_field(*field);
  Replaced old{tree(Order::kByName).exchange(key_of(type_, Order::kByName, {name}), field)};
  if (type_ != Type::kSortedSet) return old;
  FieldTree& ranked = tree(Order::kByValue);
  if (old.by_name != nullptr)
    old.by_value = ranked.exchange(key_of(type_, Order::kByValue, old.by_name->view()), nullptr);
  if (field == nullptr) return old;
  ++field->owners;
  ranked.exchange(key_of(type_, Order::kByValue, field->view()), field);
  return old;
}

FieldsBuilder::FieldsBuilder(Heap& heap, Type type)
    : heap_(heap),
      fields_(std::make_unique<Fields>(heap, type)),
      by_name_(heap.tree_node_items * heap.tree_node_items),
      by_value_(heap.tree_node_items * heap.tree_node_items) {}

FieldsBuilder::~FieldsBuilder() {
  if (!fields_) return;
  for (const TreePage::Item item : next_) release_item(heap_, item);
  heap_.discard(std::make_unique<UnsortedFields>(heap_, std::move(by_name_)));
  heap_.discard(std::make_unique<UnsortedFields>(heap_, std::move(by_value_)));
  heap_.discard(std::move(fields_));
}

void FieldsBuilder::add(FieldView field) {
  const Type type = fields_->type();
  Field* const made = Field::make(heap_, field.name, field.value);
  fields_->note_field(*made);
  longest_name_ = std::max(longest_name_, field.name.size());
  const uint8_t trees = type == Type::kSortedSet ? 2 : 1;
  made->owners = trees;
  by_name_.add({key_of(type, Order::kByName, field).number, made});
  if (type == Type::kSortedSet) by_value_.add({key_of(type, Order::kByValue, field).number, made});
  heap_.resized(0, trees * TreePage::kItemBytes);
}

void FieldsBuilder::add_deadline(std::string_view name, int64_t deadline_ms) {
  const DeadlineItems items(name, deadline_ms);
  for (const FieldView item : {items.by_time(), items.by_name()}) {
    Field* const made = Field::make(heap_, item.name, item.value);
    fields_->note_field(*made);
    by_value_.add({DeadlineItems::key_of_item(item).number, made});
    heap_.resized(0, TreePage::kItemBytes);
  }
}

void FieldsBuilder::fill(FieldTree& tree, ItemSorter& sorter, const std::function<void()>& step) {
  for (;;) {
    for (; next_.size() < heap_.tree_node_items; step()) {
      const std::optional<TreePage::Item> item = sorter.take();
      if (!item) break;
      prefetch_line(next_.emplace_back(*item).field);
    }
    if (next_.empty()) return;
    auto end = next_.begin() + 1;
    for (uint64_t bytes = next_[0].field->bytes(); end != next_.end(); ++end) {
      bytes += end->field->bytes();
      if (bytes > heap_.page_bytes) break;
    }
    const std::span<const TreePage::Item> leaf(next_.begin(), end);
    tree.append(leaf);
    heap_.resized(leaf.size() * TreePage::kItemBytes, 0);
    next_.erase(next_.begin(), end);
  }
}

std::unique_ptr<Fields> FieldsBuilder::finish(const std::function<void()>& step) {
  fill(fields_->tree(Order::kByValue), by_value_, step);
  fill(fields_->tree(Order::kByName), by_name_, step);
  return std::move(fields_);
}

}  // namespace mneme::kv
