#include "core/kv/table/deadlines.h"

#include <algorithm>

#include "core/kv/meter.h"
#include "core/kv/table/fields.h"
#include "core/kv/table/pager.h"
#include "core/kv/work.h"
#include "core/storage/entry.h"

namespace mneme::kv {

namespace {

constexpr size_t kTimedTailBytes = sizeof(uint32_t) + sizeof(FieldTimes);

uint32_t bytes_of_deadlines(std::string_view timed_hash) {
  return load_le<uint32_t>(as_bytes(timed_hash).data() + timed_hash.size() - kTimedTailBytes);
}

}  // namespace

bool PackedHash::is_valid(const Value& timed_hash) {
  const std::string_view bytes = timed_hash.bytes;
  return bytes.size() > kTimedTailBytes && bytes_of_deadlines(bytes) < bytes.size() - kTimedTailBytes &&
         timed_hash.field_times().first_ms > 0;
}

PackedHash PackedHash::split(std::string_view bytes) {
  const size_t deadlines = bytes_of_deadlines(bytes);
  const size_t fields = bytes.size() - kTimedTailBytes - deadlines;
  return {bytes.substr(0, fields), bytes.substr(fields, deadlines)};
}

std::string PackedHash::joined(size_t count) const {
  FieldTimes times;
  storage::Entry entry;
  for (std::string_view rest = deadlines; take_entry(rest, entry); --count)
    if (times.first_ms == 0) times.first_ms = DeadlineItems::time_of(entry.value);
  if (count == 0) times.last_ms = DeadlineItems::time_of(deadlines);
  std::string bytes;
  bytes.reserve(fields.size() + deadlines.size() + kTimedTailBytes);
  Writer out(bytes.append(fields).append(deadlines));
  out.u32(static_cast<uint32_t>(deadlines.size()));
  out.i64(times.first_ms);
  out.i64(times.last_ms);
  return bytes;
}

DeadlineItems::DeadlineItems(std::string_view name, int64_t deadline_ms) : name_(name) {
  const uint64_t position = uint64_t{1} << 63 | key_of(Type::kHash, Order::kByName, {name}).number >> 1;
  store_le(reinterpret_cast<uint8_t*>(bytes_), std::byteswap(position));
  store_le(reinterpret_cast<uint8_t*>(bytes_ + 8), std::byteswap(static_cast<uint64_t>(deadline_ms)));
}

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
