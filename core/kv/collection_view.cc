#include "core/kv/collection_view.h"

#include <boost/container/small_vector.hpp>
#include <tuple>

#include "core/kv/table/fields.h"
#include "core/kv/text.h"
#include "core/kv/work.h"
#include "core/storage/entry.h"

namespace mneme::kv {

bool packs_before(Type type, FieldView a, FieldView b) {
  if (type == Type::kHash) return false;
  if (type == Type::kSortedSet) return std::tie(a.value, a.name) < std::tie(b.value, b.name);
  if (type != Type::kSet) return a.name < b.name;
  const std::optional<int64_t> first = parse_integer(a.name);
  if (!first) return false;
  const std::optional<int64_t> second = parse_integer(b.name);
  return !second || *first < *second;
}

CollectionView::CollectionView(const Fields& fields) : type_(fields.type()), fields_(&fields) {}

FieldView CollectionView::counted(FieldView field) const {
  if (work != nullptr) *work += kWorkOfVisit + work_of_reading(field.name.size() + field.value.size());
  return field;
}

size_t CollectionView::size() const {
  if (fields_ != nullptr) return fields_->size();
  size_t count = 0;
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) ++count;
  return count;
}

std::optional<std::string_view> CollectionView::find(std::string_view name) const {
  if (fields_ != nullptr) {
    counted({name});
    const Field* field = fields_->find(name);
    return field != nullptr ? std::optional(field->value()) : std::nullopt;
  }
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);)
    if (entry.key == name) return entry.value;
  return std::nullopt;
}

FieldView CollectionView::nth(size_t rank) const {
  if (fields_ != nullptr) return counted(fields_->ranked().nth(rank).view());
  if (work != nullptr) *work += kWorkOfVisit + 4 * rank;
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry) && rank > 0;) --rank;
  return {entry.key, entry.value};
}

size_t CollectionView::lower_bound(FieldView field) const {
  if (fields_ != nullptr) return fields_->lower_bound(field);
  size_t rank = 0;
  storage::Entry entry;
  for (std::string_view rest = packed_;
       take_entry(rest, entry) && packs_before(type_, {entry.key, entry.value}, field);)
    ++rank;
  return rank;
}

void CollectionView::visit_ranks(size_t begin, size_t end, Direction direction, const Visitor& visitor) const {
  if (fields_ != nullptr)
    return fields_->ranked().visit(begin, end, direction,
                                   [&](FieldTree::Item item) { return visitor(counted(item.field->view())); });
  boost::container::small_vector<FieldView, 32> reversed;
  storage::Entry entry;
  std::string_view rest = packed_;
  for (size_t rank = 0; rank < end && take_entry(rest, entry); ++rank) {
    if (rank < begin) continue;
    if (direction == Direction::kBackward)
      reversed.push_back({entry.key, entry.value});
    else if (!visitor({entry.key, entry.value}))
      return;
  }
  while (!reversed.empty() && visitor(reversed.back())) reversed.pop_back();
}

uint64_t CollectionView::visit(uint64_t from, const Visitor& visitor) const {
  if (fields_ != nullptr) return fields_->visit(from, [&](FieldView field) { return visitor(counted(field)); });
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) visitor({entry.key, entry.value});
  return 0;
}

}  // namespace mneme::kv
