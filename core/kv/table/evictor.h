// Evicts the records and pages of one table by the CLOCK algorithm. The Cache (cache.h) calls its evictors in turn.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>

#include "core/kv/table/contents.h"
#include "core/kv/table/unit_context.h"
#include "core/store/recount.h"

namespace mneme::kv {

class Evictor {
 public:
  // All arguments outlive this object.
  Evictor(Cache& cache, const UnitContext& context, TableContents& contents)
      : cache_(cache), context_(context), contents_(contents), in_cache_(cache.add(*this)) {}
  ~Evictor() { cache_.remove(in_cache_); }
  Evictor(const Evictor&) = delete;
  Evictor& operator=(const Evictor&) = delete;

  struct Eviction {
    ptrdiff_t work = 0;     // records that may still be looked at
    bool progress = false;  // a record was evicted, or will be next time
  };
  // Evicts from the next few hundred records. Returns false when a round over the table is complete. Never call it
  // while a unit runs, unless that unit is suspended.
  bool evict(Eviction& eviction);

 private:
  friend Recount;

  void evict_pages(Eviction& eviction);

  Cache& cache_;
  const UnitContext& context_;
  TableContents& contents_;
  std::list<Evictor*>::iterator in_cache_;
  // The hand of the clock.
  size_t evicted_place_ = 0;
  size_t evicted_slot_ = 0;
  size_t evicted_part_ = 0;
  // Paged values that the hand has passed. It goes over their pages next.
  std::vector<std::pair<std::string, Space>> paged_keys_;
  size_t evicted_tree_ = 0;  // With evicted_rank_, the hand's position in the last of paged_keys_.
  size_t evicted_rank_ = 0;
  // The records of a suspended unit that the hand has met since it last paused or began a round.
  size_t pinned_met_ = 0;
  uint64_t evict_again_at_ = 0;  // Eviction pauses until UnitContext::work() reaches this.
};

}  // namespace mneme::kv
