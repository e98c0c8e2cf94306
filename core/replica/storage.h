// What the replicas of a node share to store their keys: the sorted files, the cache, the loader and the slow lane.
//
// It outlives all replicas and state machines. core/service/clients/memory.h sets the cache's limit.
#pragma once

#include <functional>
#include <memory>

#include "core/env/env.h"
#include "core/kv/executor/resources.h"
#include "core/kv/machine/script_reader.h"
#include "core/kv/table/cache.h"
#include "core/replica/activity.h"
#include "core/replica/announcer.h"
#include "core/replica/budgets.h"
#include "core/replica/disk/disk_watch.h"
#include "core/replica/disk/merge_grant.h"
#include "core/replica/flush_queue.h"
#include "core/replica/loader.h"
#include "core/replica/memory_account.h"
#include "core/replica/slow_lane.h"
#include "core/replica/write_pressure.h"
#include "core/storage/file_store.h"

namespace mneme::replica {

class Storage {
 public:
  Storage(Env& env, storage::FileStore::Options options)
      : disk(env),
        files(disk, env.scheduler, env.tuning, std::move(options)),
        cache(std::make_shared<kv::Cache>(env.tuning, &files, &env.trace)),
        announcer(env, cache->event_bytes),
        loader(env, [this] { tidy_after_load(); }),
        slow_lane(env, loader, [this] { tidy(); }),
        activity(env),
        env_(env),
        review_(env.scheduler) {}

  // The loader and the slow lane run in fibers of `scope`.
  void start_loading(fiber::Scope& scope) {
    loader.start(scope);
    slow_lane.start(scope);
  }
  // Call after the cache may have grown, between two units or for a suspended one. Evicts, and ends wait_for_review()
  // if much has changed.
  void tidy() {
    if (cache->tidy() || growth() - reviewed_growth_ > review_step) ask_for_review();
    tidied_bytes_ = cache->bytes();
  }
  void ask_for_review() {
    review_due_ = true;
    review_.notify_one();
  }
  // Suspends until the use of memory should be looked at again, but not longer than until `at`.
  void wait_for_review(Instant at) {
    review_.wait_until(env_.clock.timers(), at, [this] { return review_due_; });
    review_due_ = false;
    reviewed_growth_ = growth();
  }
  // True if the next steps of merges may need the reserve (disk_reserve.h). Does not wait for the next review.
  bool is_room_scarce() const { return is_short_of_space || env_.disk.free_bytes() < 2 * env_.tuning.file_bytes; }
  // The pace of a flush.
  storage::Pace pace() const { return storage::Pace(env_, &cache->counts.applied_bytes); }
  // A slice of a merge can be a value of 8 MiB. If a shard's slow unit took turns with such slices, it would wait for
  // all of the merge. So the merge sleeps between its slices while other work is waiting.
  storage::Pace pace_of_merge() const {
    storage::Pace merging = pace();
    merging.after_slice = [this] {
      if (slow_lane.is_busy() || loader.has_large_job() || flush_queue.has_waiters())
        env_.clock.sleep_for(env_.scheduler, Duration(kTimeSlicesBetweenMergeSlices * env_.tuning.turn_work));
    };
    return merging;
  }

  DiskWatch disk;  // for the log and all files of replicas
  storage::FileStore files;
  const std::shared_ptr<kv::Cache> cache;
  const kv::Resources resources{cache};
  kv::ScriptReader script_reader{resources};
  Announcer announcer;
  Loader loader;
  SlowLane slow_lane;
  Activity activity;
  Budgets budgets;
  MemoryAccount account;
  WritePressure pressure;
  FlushQueue flush_queue;
  MergeGrant merge_grant;
  uint64_t review_step = UINT64_MAX;  // growth that asks for a review
  uint32_t collection_limit_kib = 0;  // for the entries that this node proposes; 0: no limit
  kv::Meter::Budget read_budget;      // for each unit of reads outside the log
  Instant lagged_at{INT64_MIN};       // when a committed entry was last seen waiting for half an election timeout
  bool is_short_of_space = false;     // the disk is nearly full, so compaction is worth more effort

 private:
  static constexpr size_t kTimeSlicesBetweenMergeSlices = 16;
  static constexpr size_t kUntidiedShare = 512;

  // While writes have filled the cache with records that cannot be evicted, trying after each loaded key would be in
  // vain.
  void tidy_after_load() {
    if (cache->bytes() <= cache->limit || cache->bytes() > tidied_bytes_ + cache->limit / kUntidiedShare) tidy();
  }
  uint64_t growth() const { return cache->counts.applied_bytes + cache->counts.loaded_keys * kv::bytes_of(0, 0); }

  Env& env_;
  fiber::Condition review_;
  bool review_due_ = false;
  uint64_t reviewed_growth_ = 0;
  size_t tidied_bytes_ = 0;
};

}  // namespace mneme::replica
