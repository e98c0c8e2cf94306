#include "core/kv/table/uses/use_recorder.h"

namespace mneme::kv {

namespace {

// The hash under which an evicted key keeps its cell. Both hashes have the same bucket.
uint64_t hash_after_eviction(uint64_t hash) { return hash ^ uint64_t{1} << 52; }

}  // namespace

void UseRecorder::note_creation(uint64_t hash) {
  // A reshard or the commit of a transaction may write a key whose use is noted already.
  if (!is_of_client_ && times_.find(hash).is_known()) return;
  const KeyUse evicted = times_.find(hash_after_eviction(hash));
  if (evicted.is_known()) times_.forget(hash_after_eviction(hash));
  times_.set(hash, {.idle_ticks = 0, .count = evicted.count});
  if (evicted.is_known()) times_.note(hash, counts_);
  last_hash_ = hash;
}

void UseRecorder::note_eviction(uint64_t hash) {
  const KeyUse use = times_.find(hash);
  if (!use.is_known()) return;
  times_.forget(hash);
  times_.set(hash_after_eviction(hash), use);
}

}  // namespace mneme::kv
