#include "core/kv/table/deadlines.h"

#include <algorithm>

#include "core/kv/costs/meter.h"
#include "core/kv/costs/work.h"
#include "core/kv/pages/fields.h"
#include "core/kv/table/pager.h"
#include "core/storage/entry.h"

namespace mneme::kv {

Deadlines::Deadlines(std::string_view packed, const LargeValue& large, Meter* meter)
    : packed_(Type::kSortedSet, packed), large_(large) {
  packed_.meter = meter;
}

void Deadlines::spend(size_t name_bytes) const {
  if (packed_.meter == nullptr) return;
  packed_.meter->spend(kWorkOfVisit + work_of_reading(name_bytes));
  packed_.meter->check();
}

size_t Deadlines::size() const {
  return large_.fields == nullptr ? packed_.size() : large_.fields->tree(Order::kByValue).size() / 2;
}

int64_t Deadlines::find(std::string_view name) const {
  if (large_.fields == nullptr) return DeadlineItems::time_of(packed_.find(name).value_or(""));
  if (size() == 0) return 0;
  spend(name.size());
  const Field* item = large_.pager->find_item(large_, DeadlineItems::key_of_item(DeadlineItems(name, 0).by_name()));
  return item != nullptr ? DeadlineItems::time_of(item->value()) : 0;
}

size_t Deadlines::count_until(int64_t time_ms) const {
  const DeadlineItems next({}, time_ms + 1);
  if (large_.fields == nullptr) return packed_.lower_bound(next.by_time());
  spend(0);
  return large_.pager->lower_bound(large_, Order::kByValue, DeadlineItems::key_of_item(next.by_time()));
}

void Deadlines::visit(size_t begin, size_t end, const std::function<void(std::string_view, int64_t)>& visitor) const {
  const auto visit_item = [&](FieldView item) {
    visitor(item.name, DeadlineItems::time_of(item.value));
    return true;
  };
  if (large_.fields == nullptr)
    return packed_.visit_ranks(begin, end, Direction::kForward, Viewed::kInPassing, visit_item);
  large_.pager->visit(large_, Order::kByValue, {begin, std::min(end, size())}, Viewed::kInPassing,
                      [&](FieldTree::Item item) {
                        spend(item.name().size());
                        return visit_item(item.field->view());
                      });
}

}  // namespace mneme::kv
