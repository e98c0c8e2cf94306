// The memory that all tables of a node share, and the eviction that keeps it within a limit.
//
// It counts records, their hash tables, runs in memory, and the index and filter pages of files. Records are evicted by
// the CLOCK algorithm, over one table after the other. A record stays while it is dirty (newer than the files) or
// pinned; such a record can still lose the fields of its value, unless those are pinned too. A paged value loses
// its pages first, one by one.
//
// Nothing here may influence a reply, a digest or the order of expiry: replicas have different limits and different
// records in memory.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>

#include "core/base/chance.h"
#include "core/kv/costs/meter.h"
#include "core/kv/pages/heap.h"
#include "core/kv/rows/text.h"
#include "core/kv/state/shared_sources.h"
#include "core/kv/state/spaces.h"
#include "core/kv/stored/totals.h"
#include "core/kv/table/uses/access_times.h"
#include "core/storage/file_store.h"
#include "core/storage/memory_run.h"
#include "core/store/recount.h"
#include "core/store/tuning.h"

namespace mneme::kv {

class Evictor;
class Table;
struct Listing;

class Cache {
 public:
  // `files` and `probes` may be null, and otherwise outlive the cache.
  explicit Cache(const Tuning& tuning = {}, storage::FileStore* files = nullptr, Probes* probes = nullptr)
      : tuning_(tuning), files_(files), probes_(probes) {}

  size_t limit = SIZE_MAX;        // The bound on bytes(). The node lowers it by the memory that it needs otherwise.
  size_t reply_limit = SIZE_MAX;  // The bound on the replies of one unit. A further long reply is dropped.
  size_t slow_unit_bytes = 0;     // The memory that the unit in the lane (core/kv/costs/lane.h) takes outside the heap.
  size_t event_bytes = 0;         // The memory of the keyspace events that the node has not sent yet.
  size_t largest_used = 0;        // the size of the largest value that a command has used since the node cleared this
  bool has_held_times = false;    // an import is open (core/kv/state/held_time.h); only reads outside the log heed it

  size_t bytes() const { return heap_.bytes() + *run_bytes_ + page_bytes() + event_bytes + slow_unit_bytes; }
  // True if bytes() is an eighth above the limit: a slow unit takes memory faster than eviction frees it, or needs more
  // than the limit.
  bool is_overfull() const { return bytes() / 9 * 8 > limit; }
  // The maximum memory that the runs in memory should take.
  size_t share_of_runs() const {
    return std::max(std::min(limit / 3, tuning_.unsaved_bytes), tuning_.least_share_bytes);
  }
  bool has_too_many_runs() const { return *run_bytes_ > share_of_runs(); }
  size_t tables() const { return evictors_.size(); }
  size_t page_bytes() const { return files_ != nullptr ? files_->page_bytes() : 0; }
  // Frees garbage and evicts, for at most about a millisecond. True if another call would achieve more. Never call it
  // while a unit runs, unless that unit is suspended.
  bool tidy();
  // tidy() calls the evictor until remove() gets the result of add().
  std::list<Evictor*>::iterator add(Evictor& evictor) { return evictors_.insert(evictors_.end(), &evictor); }
  void remove(std::list<Evictor*>::iterator evictor) { evictors_.erase(evictor); }

  // No record whose key has this hash is evicted until each pin() has had its unpin().
  struct Pin {
    uint64_t key_hash;
    bool with_elements = false;

    // Pins a page instead, and with it the pages above it.
    static Pin of_page(Generation generation, uint64_t number) { return {mix(generation.bits) + number}; }
  };
  void pin(Pin pin);
  void unpin(Pin pin);
  size_t pinned_keys() const { return pins_.size(); }
  bool is_pinned(Pin pin) const;

  // begin_search is called between two entries for a command with kSearches, and returns the function that answers the
  // command. It may be unset.
  using Search = std::function<void(Args args, Listing& listing, std::string& out)>;
  std::function<Search(Table& table, Args args)> begin_search;

  SharedSources script_sources;
  AccessTimes access_times;  // Not counted in bytes().
  Longest longest;           // The maximum over all tables.
  LargestCharges largest_charges;

  uint64_t new_lineage() { return ++lineages_; }  // see Runs::lineage()

  // Totals since the process started.
  struct Counts {
    // The size of log entries, and of the runs that they have made. Paces flushes and compactions.
    uint64_t applied_bytes = 0;
    uint64_t lookups = 0;
    uint64_t misses = 0;  // reads of a key from the files because a command needs it
    uint64_t loaded_keys = 0;
    uint64_t evicted_keys = 0;
    uint64_t loaded_pages = 0;
    uint64_t evicted_pages = 0;
  } counts;

  Heap& heap() { return heap_; }
  const storage::Gauge& run_bytes() const { return run_bytes_; }
  const Tuning& tuning() const { return tuning_; }
  void reached(Probe probe) const {
    if (probes_ != nullptr) probes_->reached(probe);
  }

 private:
  friend Recount;

  struct PinCounts {
    uint32_t all = 0;
    uint32_t with_elements = 0;
  };

  const Tuning tuning_;
  storage::FileStore* files_;
  Probes* probes_;
  Heap heap_{tuning_};
  storage::Gauge run_bytes_ = std::make_shared<size_t>(0);
  std::list<Evictor*> evictors_;  // One for each table. Eviction works on the first one.
  std::map<uint64_t, PinCounts> pins_;
  uint64_t lineages_ = 0;  // The last result of new_lineage().
};

}  // namespace mneme::kv
