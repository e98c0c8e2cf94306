#include "core/kv/table/fields.h"

#include <bit>
#include <limits>

#include "core/base/hash.h"

namespace mneme::kv {

namespace {

// Clients hold positions in their cursors, so the seed never changes.
constexpr uint64_t kFieldSeed = 0x6d6e656d652e6631;
constexpr unsigned kBitsBelowPosition = 12;

// The first 8 bytes, as a number that sorts as they do.
uint64_t leading_number(std::string_view bytes) {
  if (bytes.size() >= sizeof(uint64_t)) return std::byteswap(load_le<uint64_t>(as_bytes(bytes).data()));
  uint8_t padded[sizeof(uint64_t)] = {};
  std::ranges::copy(bytes, padded);
  return std::byteswap(load_le<uint64_t>(padded));
}

FieldTree::Key key_by_value(FieldView field) { return {leading_number(field.value), field.name}; }

// What an unfinished FieldsBuilder leaves.
class UnsortedFields final : public Garbage {
 public:
  UnsortedFields(Heap& heap, ItemSorter items) : heap_(heap), items_(std::move(items)) {}
  ~UnsortedFields() override {
    ptrdiff_t work = std::numeric_limits<ptrdiff_t>::max();
    UnsortedFields::free_some(work);
  }

  bool free_some(ptrdiff_t& work) override {
    for (; work > 0; --work) {
      const std::optional<FieldTree::Item> item = items_.take();
      if (!item) return true;
      Field::destroy(heap_, item->field);
    }
    return false;
  }

 private:
  Heap& heap_;
  ItemSorter items_;
};

}  // namespace

Fields::~Fields() {
  ptrdiff_t work = std::numeric_limits<ptrdiff_t>::max();
  Fields::free_some(work);
}

bool Fields::free_some(ptrdiff_t& work) {
  const size_t before = tree_bytes();
  for (; work > 0 && by_value_.size() > 0; --work) by_value_.take_leaf();
  while (work > 0 && size() > 0) {
    const std::vector<FieldTree::Item> leaf = by_name_.take_leaf();
    for (const FieldTree::Item& item : leaf) prefetch_line(item.field);
    for (const FieldTree::Item& item : leaf) Field::destroy(heap_, item.field);
    work -= std::ssize(leaf);
  }
  heap_.resized(before, tree_bytes());
  return size() == 0;
}

FieldTree::Key Fields::key_of(std::string_view name) const {
  return {type_ == Type::kList || type_ == Type::kStream ? leading_number(name) : xxh3(name, kFieldSeed), name};
}

size_t Fields::lower_bound(FieldView field) const {
  return ranked().lower_bound(type_ == Type::kSortedSet ? key_by_value(field) : key_of(field.name));
}

uint64_t Fields::visit(uint64_t from, const CollectionView::Visitor& visitor) const {
  if (from >> (64 - kBitsBelowPosition) != 0) return 0;
  std::optional<uint64_t> last;  // the position at which the visitor has returned false
  uint64_t next = 0;
  by_name_.visit(by_name_.lower_bound({from << kBitsBelowPosition}), size(), Direction::kForward,
                 [&](FieldTree::Item item) {
                   const uint64_t position = item.number >> kBitsBelowPosition;
                   if (last && position != *last)
                     next = position;
                   else if (!visitor(item.field->view()))
                     last = position;
                   return next == 0;
                 });
  return next;
}

Field* Fields::exchange(std::string_view name, Field* field) {
  const size_t before = tree_bytes();
  Field* const old = by_name_.exchange(key_of(name), field, heap_.tree_node_items);
  if (type_ == Type::kSortedSet) {
    if (old != nullptr) by_value_.exchange(key_by_value(old->view()), nullptr, heap_.tree_node_items);
    if (field != nullptr) by_value_.exchange(key_by_value(field->view()), field, heap_.tree_node_items);
  }
  heap_.resized(before, tree_bytes());
  return old;
}

FieldsBuilder::FieldsBuilder(Heap& heap, Type type)
    : heap_(heap),
      fields_(std::make_unique<Fields>(heap, type)),
      by_name_(heap.tree_node_items * heap.tree_node_items),
      by_value_(heap.tree_node_items * heap.tree_node_items) {}

FieldsBuilder::~FieldsBuilder() {
  if (!fields_) return;
  heap_.resized(count_ * fields_->item_bytes(), fields_->tree_bytes());
  heap_.discard(std::make_unique<UnsortedFields>(heap_, std::move(by_name_)));
  heap_.discard(std::move(fields_));
}

void FieldsBuilder::add(FieldView field) {
  Field* const made = Field::make(heap_, field.name, field.value);
  by_name_.add({fields_->key_of(field.name).number, made});
  if (fields_->type() == Type::kSortedSet) by_value_.add({key_by_value(field).number, made});
  heap_.resized(0, fields_->item_bytes());
  ++count_;
}

std::unique_ptr<Fields> FieldsBuilder::finish(const std::function<void()>& step) {
  for (; const auto item = by_value_.take(); step()) fields_->by_value_.append(*item, heap_.tree_node_items);
  for (; const auto item = by_name_.take(); step()) fields_->by_name_.append(*item, heap_.tree_node_items);
  return std::move(fields_);
}

}  // namespace mneme::kv
