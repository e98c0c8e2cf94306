#include "core/kv/prefetcher.h"

namespace mneme::kv {

namespace {

// Keys that are prefetched at once. More would evict each other from the L1 and L2 caches.
constexpr size_t kMostPrefetched = 64;
constexpr size_t kFewRecords = 4096;  // a table of this size is cached anyway, so prefetching is useless
// Capacity of args_ between turns.
constexpr size_t kKeptPrefetchArgs = 1024;

}  // namespace

// Assumes that the second word of each command is a key. If it is not, one prefetch is wasted.
bool Prefetcher::add(const Table& table, std::string_view payload) {
  if (table.record_count() < kFewRecords) return true;
  if (auto reader = BatchReader::open(payload)) {
    while (key_hashes_.size() < kMostPrefetched && reader->next(meta_, args_))
      if (args_.size() > 1) key_hashes_.push_back(table.prefetch_bucket(args_[1]));
  }
  return key_hashes_.size() < kMostPrefetched;
}

void Prefetcher::finish(const Table& table) {
  for (uint64_t key_hash : key_hashes_) table.prefetch_record(key_hash);
  key_hashes_.clear();
  reuse(args_, kKeptPrefetchArgs);
}

}  // namespace mneme::kv
