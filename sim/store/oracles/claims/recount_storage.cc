// Recount's part for the cache and the sorted files.
#include <algorithm>

#include "sim/store/oracles/claims/recount.h"

namespace mneme {

void Recount::count_cache(const kv::Cache& cache) {
  // The steps of a suspended unit own records and events, and its changes are not sealed yet.
  if (std::ranges::any_of(cache.evictors_,
                          [](const kv::Evictor* evictor) { return evictor->context_.meter.lane() != nullptr; }))
    return;
  compare("bytes of a unit in the slow lane", cache.slow_unit_bytes, 0);
  for (const kv::Evictor* evictor : cache.evictors_) count_table(evictor->contents_);
  // Garbage, and collections that are being loaded, belong to no table.
  if (cache.heap_.bytes() < heap_bytes_ || (!cache.heap_.has_garbage() && node_.storage.loader.fibers() == 0))
    compare("bytes of records", cache.heap_.bytes(), heap_bytes_);
  size_t run_bytes = 0, event_bytes = 0;
  for (const storage::MemoryRun* run : runs_) run_bytes += run->bytes();
  // A flush or a scan may hold runs that no table has any more.
  if (*cache.run_bytes() < run_bytes || moment_ == kAtRest)
    compare("bytes of runs in memory", *cache.run_bytes(), run_bytes);
  for (const kv::Event& event : cache.events.events_) {
    bound("bytes of keyspace events before another one", event_bytes, tuning_.event_bytes - 1);
    event_bytes += event.bytes();
  }
  compare("bytes of keyspace events", cache.events.bytes(), event_bytes);
  bound("bytes as the limit of its cache", cache.limit, tuning_.cache_bytes);
  // Eviction may give up for a while if a step is too short to pass the records that must stay.
  if (moment_ == kAtRest && clean_records_ > 0 && records_ < tuning_.tidied_records)
    bound("bytes in a cache that has records to evict", cache.bytes(), cache.limit);
}

void Recount::count_table(const kv::TableContents& contents) {
  kv::Totals all;
  uint64_t resident = 0;
  for (const kv::Keyspace& keyspace : contents.keys.all()) {
    if (!keyspace.slots) continue;
    kv::Totals sum;
    keyspace.slots->for_each([&](uint16_t number, const kv::Slot& slot) {
      sum += slot.totals;
      resident += slot.resident_keys;
      ++items_;
      if (slot.records.size() > 0 || slot.resident_keys > 0) count_slot(contents, *keyspace.slots, number);
    });
    compare("keys in a database", keyspace.totals.keys, sum.keys);
    compare("bytes in a database", keyspace.totals.bytes, sum.bytes);
    all += sum;
  }
  compare("keys in a shard", contents.keys.totals().keys, all.keys);
  compare("bytes in a shard", contents.keys.totals().bytes, all.bytes);
  compare("keys of a shard in memory", contents.keys.resident_keys(), resident);
  if (!contents.expiries.horizon) compare("expiring keys", contents.expiries.items.size(), all.expiring);

  size_t run_bytes = 0, changed_bytes = 0;
  for (const auto& run : contents.runs.layers().recent) {
    run_bytes += run->bytes();
    runs_.insert(run.get());
  }
  compare("bytes of a shard's runs in memory", contents.runs.run_bytes_, run_bytes);
  for (const auto& change : contents.runs.changes.changes_) changed_bytes += change.bytes;
  compare("bytes of changes", contents.runs.changes.bytes_, changed_bytes);
  bound("changed keys that are in no run", contents.runs.changes.changes_.size(), tuning_.sealed_changes - 1);
  bound("keys in the expiry window", contents.expiries.items.size(), tuning_.expiry_window);
}

void Recount::count_slot(const kv::TableContents& contents, const kv::Slots& slots, uint16_t number) {
  const kv::Slot& slot = *slots.find(number);
  size_t records = 0, keys = 0, clean = 0;
  for (size_t nth = 0; nth < slot.records.parts(); ++nth) {
    const kv::RecordMap::Part& part = nth == 0 ? slot.records.first_ : (*slot.records.more_)[nth - 1];
    if (part.capacity > 0) heap_bytes_ += kv::Heap::chunk_bytes(part.capacity * sizeof(uint64_t));
    for (const uint64_t bucket : std::span(part.buckets, part.capacity)) {
      if (bucket == 0) continue;
      const kv::Record& record = *kv::RecordMap::record_in(bucket);
      count_record(record);
      ++records;
      keys += record.is_absent() ? 0 : 1;
      clean += contents.runs.is_dirty(record) ? 0 : 1;
    }
  }
  compare("records in a slot", slot.records.size(), records);
  compare("keys of a slot in memory", slot.resident_keys, keys);
  bound("keys of a slot in memory", keys, slot.totals.keys);
  if (clean > 0 && slots.next_marked(number) != number) compare("records to evict in a slot", 0, clean);
  records_ += records;
  clean_records_ += clean;
  items_ += records;
}

void Recount::count_record(const kv::Record& record) {
  heap_bytes_ +=
      kv::Heap::chunk_bytes(kv::Record::size_for(record.key_size_, record.value_size_, record.expires_, record.kind()));
  const kv::Fields* fields = record.fields();
  if (fields == nullptr) return;
  const size_t trees = fields->type() == kv::Type::kSortedSet ? 2 : 1;
  size_t count = 0;
  fields->ranked().visit(0, SIZE_MAX, kv::Direction::kForward, [&](const kv::FieldTree::Item& item) {
    heap_bytes_ += kv::Heap::chunk_bytes(sizeof(kv::Field) + item.field->name_size + item.field->value_size) +
                   trees * kv::FieldTree::kItemBytes;
    ++count;
    return true;
  });
  compare("elements of a collection", record.collection().count, count);
  compare("names in a collection", fields->size(), count);
  compare("records of one collection", fields->records, 1);
  items_ += count;
}

void Recount::count_files(const storage::FileStore& store) {
  size_t files = 0, bytes = 0, pages = 0, page_bytes = 0;
  for (const auto& [number, file] : store.files_) {
    if (file->pages_.empty()) continue;  // not complete
    ++files;
    bytes += file->info().bytes;
    page_bytes += file->top().memory();
    for (const auto& slot : file->pages_) {
      pages += slot.page ? 1 : 0;
      page_bytes += slot.page ? slot.page->memory() : 0;
    }
    items_ += file->pages_.size();
  }
  compare("sorted files", store.counts().files, files);
  compare("bytes of sorted files", store.counts().bytes, bytes);
  compare("pages in memory", store.pages_.size(), pages);
  compare("bytes of pages", store.page_bytes(), page_bytes);
  compare("descriptors of sorted files", store.opened_.size(), store.descriptors());
}

}  // namespace mneme
