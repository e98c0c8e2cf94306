#include "core/kv/prefetcher.h"

namespace mneme::kv {

namespace {

constexpr size_t kFewRecords = 4096;  // a table of this size is cached anyway, so prefetching is useless
// Capacity of args_ between turns.
constexpr size_t kKeptPrefetchArgs = 1024;

}  // namespace

// Assumes that the second word of each command is a key. If it is not, one prefetch is wasted.
bool Prefetcher::add(const Table& table, Args args) {
  if (args.size() > 1 && table.totals().keys >= kFewRecords) {
    const HashedKey key(args[1]);
    if (const Slot* slot = table.slots().find(key.slot)) {
      __builtin_prefetch(slot);
      __builtin_prefetch(&slot->totals.expiry_sum);
      keys_.push_back({slot, key.hash});
    }
  }
  return keys_.size() < kMostKeys;
}

bool Prefetcher::add(const Table& table, std::string_view payload) {
  if (table.totals().keys < kFewRecords) return true;
  const auto reader = BatchReader::open(payload);
  return !reader || add(table, *reader);
}

bool Prefetcher::add(const Table& table, BatchReader commands) {
  while (table.totals().keys >= kFewRecords && commands.next(meta_, args_))
    if (!add(table, args_)) return false;
  return true;
}

void Prefetcher::finish() {
  for (const Key& key : keys_) key.slot->records.prefetch_bucket(key.hash);
  for (const Key& key : keys_) key.slot->records.prefetch_record(key.hash);
  keys_.clear();
  reuse(args_, kKeptPrefetchArgs);
}

}  // namespace mneme::kv
