#include "core/kv/table/collection_view.h"

#include <boost/container/small_vector.hpp>
#include <tuple>

#include "core/kv/costs/meter.h"
#include "core/kv/costs/work.h"
#include "core/kv/rows/text.h"
#include "core/kv/table/deadlines.h"
#include "core/kv/table/pager.h"
#include "core/kv/table/reading.h"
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

CollectionView::CollectionView(const LargeValue& value) : type_(value.fields->type()), large_(value) {}

CollectionView::CollectionView(const Value& value, const LargeValue& large, int64_t log_time_ms)
    : end_ms(value.end_ms()),
      type_(type_of(value.kind)),
      large_(large),
      first_deadline_ms_(value.field_times().first_ms),
      log_time_ms_(log_time_ms) {
  if (is_large()) {
    bytes = type_ == Type::kString ? CollectionHead::decode(value.bytes).length : large.fields->sums().bytes;
    return;
  }
  const PackedHash parts = PackedHash::of(value);
  packed_ = parts.fields;
  packed_deadlines_ = parts.deadlines;
  bytes = packed_.size();
}

// --- Deadlines

Deadlines CollectionView::deadlines() const { return {packed_deadlines_, large_, meter}; }

int64_t CollectionView::deadline_of(std::string_view name) const { return is_timed() ? deadlines().find(name) : 0; }

bool CollectionView::has_due_deadlines() const {
  return first_deadline_ms_ <= (reading != nullptr ? std::max(reading->now_ms, log_time_ms_) : log_time_ms_);
}

bool CollectionView::has_expired(std::string_view name) const {
  const int64_t deadline_ms = deadlines().find(name);
  if (deadline_ms > log_time_ms_ && reading != nullptr) reading->note(deadline_ms);
  return deadline_ms != 0 && deadline_ms <= log_time_ms_;
}

size_t CollectionView::count_expired() const {
  const size_t expired = deadlines().count_until(log_time_ms_);
  if (reading != nullptr && reading->now_ms > log_time_ms_ && deadlines().count_until(reading->now_ms) > expired)
    reading->expiry_due = true;
  return expired;
}

CollectionView::Visitor CollectionView::without_expired(const Visitor& visitor) const {
  return [this, &visitor](FieldView field) { return has_expired(field.name) || visitor(field); };
}

void CollectionView::visit_ranks(size_t begin, size_t end, Direction direction, Viewed viewed,
                                 const Visitor& visitor) const {
  if (!may_have_expired()) return visit_stored_ranks(begin, end, direction, viewed, visitor);
  visit_stored_ranks(begin, end, direction, viewed, without_expired(visitor));
}

uint64_t CollectionView::visit(uint64_t from, const Visitor& visitor) const {
  return may_have_expired() ? visit_stored(from, without_expired(visitor)) : visit_stored(from, visitor);
}

// --- Fields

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

size_t CollectionView::ranks() const {
  if (is_large()) return large_.fields->size();
  size_t count = 0;
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) ++count;
  count_unpriced(count, 0);
  return count;
}

std::optional<std::string_view> CollectionView::find(std::string_view name) const {
  if (may_have_expired() && has_expired(name)) return std::nullopt;
  if (is_large()) {
    counted({name});
    const Field* field = large_.pager->find(large_, name);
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
  if (is_large()) {
    count_unpriced(0, 4);  // A random rank misses the CPU's caches on each level.
    return counted(large_.pager->nth(large_, rank).view());
  }
  if (meter != nullptr) meter->spend(kWorkOfVisit + 4 * rank);
  count_unpriced(rank / 2, 0);
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry) && rank > 0;) --rank;
  return {entry.key, entry.value};
}

size_t CollectionView::lower_bound(FieldView field) const {
  if (is_large()) {
    count_unpriced(0, 2);  // About the work of the search.
    const Order order = order_of_ranks(type_);
    return large_.pager->lower_bound(large_, order, key_of(type_, order, field));
  }
  size_t rank = 0;
  storage::Entry entry;
  for (std::string_view rest = packed_;
       take_entry(rest, entry) && packs_before(type_, {entry.key, entry.value}, field);)
    ++rank;
  count_unpriced(rank, 0);
  return rank;
}

void CollectionView::visit_stored_ranks(size_t begin, size_t end, Direction direction, Viewed viewed,
                                        const Visitor& visitor) const {
  if (is_large())
    return large_.pager->visit(large_, order_of_ranks(type_), {begin, end, direction}, viewed,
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

uint64_t CollectionView::scan_large(uint64_t from, const Visitor& visitor) const {
  constexpr unsigned kBitsBelowPosition = 12;
  if (from >> (64 - kBitsBelowPosition) != 0) return 0;
  std::optional<uint64_t> last;  // the position at which the visitor has returned false
  uint64_t next = 0;
  const size_t begin = large_.pager->lower_bound(large_, Order::kByName, {from << kBitsBelowPosition});
  large_.pager->visit(large_, Order::kByName, {begin, SIZE_MAX}, Viewed::kInPassing, [&](FieldTree::Item item) {
    const uint64_t position = item.number >> kBitsBelowPosition;
    if (last && position != *last)
      next = position;
    else if (!visitor(counted(item.field->view())))
      last = position;
    return next == 0;
  });
  return next;
}

uint64_t CollectionView::visit_stored(uint64_t from, const Visitor& visitor) const {
  if (is_large()) return scan_large(from, visitor);
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) {
    count_unpriced(0, 1);
    visitor({entry.key, entry.value});
  }
  return 0;
}

}  // namespace mneme::kv
