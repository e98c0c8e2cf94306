#include "core/kv/collection_view.h"

#include <boost/container/small_vector.hpp>
#include <tuple>

#include "core/kv/meter.h"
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
  if (meter == nullptr) return field;
  meter->spend(kWorkOfVisit + work_of_reading(field.name.size() + field.value.size()));
  meter->check();
  return field;
}

void CollectionView::count_unpriced(size_t passed, size_t visited) const {
  if (meter == nullptr) return;
  meter->spend_unpriced(kWorkOfPackedField * (1 + passed) + kWorkOfVisit * visited);
  meter->check();
}

size_t CollectionView::size() const {
  if (fields_ != nullptr) return fields_->size();
  size_t count = 0;
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) ++count;
  count_unpriced(count, 0);
  return count;
}

std::optional<std::string_view> CollectionView::find(std::string_view name) const {
  if (fields_ != nullptr) {
    counted({name});
    const Field* field = fields_->find(name);
    return field != nullptr ? std::optional(field->value()) : std::nullopt;
  }
  storage::Entry entry;
  std::optional<std::string_view> value;
  size_t passed = 0;
  for (std::string_view rest = packed_; !value && take_entry(rest, entry); ++passed)
    if (entry.key == name) value = entry.value;
  count_unpriced(passed, 0);
  return value;
}

FieldView CollectionView::nth(size_t rank) const {
  if (fields_ != nullptr) {
    count_unpriced(0, 4);  // a random rank misses the CPU's caches on each level
    return counted(fields_->ranked().nth(rank).view());
  }
  if (meter != nullptr) meter->spend(kWorkOfVisit + 4 * rank);
  count_unpriced(rank / 2, 0);
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry) && rank > 0;) --rank;
  return {entry.key, entry.value};
}

size_t CollectionView::lower_bound(FieldView field) const {
  if (fields_ != nullptr) {
    count_unpriced(0, 2);  // about as much as the search
    return fields_->lower_bound(field);
  }
  size_t rank = 0;
  storage::Entry entry;
  for (std::string_view rest = packed_;
       take_entry(rest, entry) && packs_before(type_, {entry.key, entry.value}, field);)
    ++rank;
  count_unpriced(rank, 0);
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
    count_unpriced(0, rank < begin ? 0 : 1);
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
  for (std::string_view rest = packed_; take_entry(rest, entry);) {
    count_unpriced(0, 1);
    visitor({entry.key, entry.value});
  }
  return 0;
}

}  // namespace mneme::kv
