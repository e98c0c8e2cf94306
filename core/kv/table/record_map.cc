#include "core/kv/table/record_map.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "core/base/check.h"

namespace mneme::kv {

namespace {

// At most four fifths of the buckets are used.
size_t capacity_for(size_t records) {
  return records == 0 ? 0 : std::max<size_t>(std::bit_ceil(records + records / 4 + 1), 4);
}

}  // namespace

void RecordMap::Part::rebuild(Heap& heap, size_t room) {
  const Part old = std::exchange(*this, {.capacity = static_cast<uint32_t>(capacity_for(room))});
  if (capacity > 0) buckets = static_cast<uint64_t*>(heap.allocate(capacity * sizeof(uint64_t)));
  std::fill_n(buckets, capacity, 0);
  for (size_t at = 0; at < old.capacity; ++at)
    if (old.buckets[at] != 0) insert(heap, old.buckets[at]);
  if (old.buckets != nullptr) heap.release(old.buckets, old.capacity * sizeof(uint64_t));
}

void RecordMap::Part::insert(Heap& heap, uint64_t bucket) {
  if (const size_t room = size_t{size} + 1; room + room / 4 + 1 > capacity) rebuild(heap, room);
  size_t at = home(bucket);
  while (buckets[at] != 0) at = after(at);
  buckets[at] = bucket;
  ++size;
}

// Closes the gap with the later buckets that may move there, so that no lookup stops too early.
void RecordMap::Part::erase(size_t at) {
  for (size_t next = after(at); buckets[next] != 0; next = after(next)) {
    if (((next - home(buckets[next])) & (capacity - 1)) < ((next - at) & (capacity - 1))) continue;
    buckets[at] = buckets[next];
    at = next;
  }
  buckets[at] = 0;
  --size;
}

void RecordMap::Part::prefetch_records() const {
  for (size_t at = 0; at < capacity; ++at)
    if (buckets[at] != 0) prefetch_line(record_in(buckets[at]));
}

// Linear hashing: with `level` the highest power of two up to parts(), each part i is split in turn into the parts i
// and i + level. Until that second part exists, its records are in part i.
size_t RecordMap::number_of_part(uint64_t hash) const {
  const size_t level = std::bit_floor(parts());
  const size_t number = hash & (2 * level - 1);
  return number < parts() ? number : number - level;
}

void RecordMap::add_part(Heap& heap) {
  const size_t split = parts() - std::bit_floor(parts());
  if (!more_) more_ = std::make_unique<std::vector<Part>>();
  Part& added = more_->emplace_back();
  Part& from = part(split);
  from.prefetch_records();
  for (size_t at = 0; at < from.capacity; ++at) {
    if (from.buckets[at] == 0 || number_of_part(hash_of_key(record_in(from.buckets[at])->key())) == split) continue;
    added.insert(heap, std::exchange(from.buckets[at], 0));
    --from.size;
  }
  from.rebuild(heap, from.size);
}

void RecordMap::exchange(Heap& heap, uint64_t hash, const Record* old, Record* record) {
  Part& in = part(more_ ? number_of_part(hash) : 0);
  const auto address = reinterpret_cast<uint64_t>(record);
  CHECK(address >> kPointerBits == 0);
  const uint64_t bucket = hash >> kPointerBits << kPointerBits | address;
  if (old == nullptr) {
    in.insert(heap, bucket);
    if (++size_ > parts() * heap.part_records) add_part(heap);
    return;
  }
  uint64_t* const place = in.find(hash, [old](const Record& one) { return &one == old; });
  CHECK(place != nullptr);
  if (record != nullptr) {
    *place = bucket;
    return;
  }
  in.erase(static_cast<size_t>(place - in.buckets));
  --size_;
  if (in.size <= in.capacity / 8) in.rebuild(heap, size_t{2} * in.size);
}

void RecordMap::prefetch_record(uint64_t hash) const {
  if (const Record* record = find_if(hash, [](const Record&) { return true; })) record->prefetch();
}

}  // namespace mneme::kv
