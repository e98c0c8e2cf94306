// Shares a node's processor and memory among its searches, and stops a search whose client would soon get a timeout.
//
//   SearchQueue::Run run(queue, standing, arrived, pace);   // for one shard's part of a search
//   try {
//     pace.spend(bytes);                                    // may wait for other searches
//   } catch (const SearchQueue::Stop&) {
//   }
//
// Short searches run side by side. A search becomes *long* after some milliseconds of work, on all shards together.
// Only one long search runs at a time: the oldest among those that have done about the least work. So no search waits
// for a much longer one. If the long searches would leave no fibers or no memory for the short ones, the last one in
// this order is refused.
#pragma once

#include <list>
#include <map>
#include <memory>

#include "core/search/index/working_memory.h"
#include "core/storage/pace.h"

namespace mneme::search {

class SearchQueue {
 public:
  enum class Stop : uint8_t { kLate, kCrowded, kUnwanted };

  // The state that all shards' parts of one search share.
  struct Standing {
    uint64_t number = 0;  // in the order of arrival
    uint64_t slices = 0;  // The time slices of work so far (core/storage/pace.h).
    size_t runs = 0;
    bool is_refused = false;
  };

  class Run {
   public:
    // The references outlive this object. The run stops with kUnwanted when `is_wanted` returns false.
    Run(SearchQueue& queue, Standing& standing, Instant arrived, storage::Pace& pace, std::function<bool()> is_wanted);
    ~Run();
    Run(const Run&) = delete;
    Run& operator=(const Run&) = delete;

    WorkingMemory::Holder memory;

   private:
    friend SearchQueue;
    void end_slice();
    Instant begin_wait_for_memory();
    void leave_long_runs();

    SearchQueue& queue_;
    Standing& standing_;
    storage::Pace& pace_;
    const std::function<bool()> is_wanted_;
    std::function<void()> earlier_;  // The previous Pace::after_slice, which the destructor restores.
    Instant deadline_;
    std::optional<Instant> slice_began_;  // Empty if the run has waited during this slice.
    bool is_long_ = false;
  };

  // `env` outlives this object.
  SearchQueue(Env& env, Duration longest_search) : longest_search(longest_search), memory(env), env_(env) {}

  const Duration longest_search;
  WorkingMemory memory;

  // `search` is the id that all rounds of a search share. Without an id, each call returns a new Standing.
  std::shared_ptr<Standing> standing_of(std::optional<uint64_t> search);

 private:
  size_t max_waiting_runs() const { return 4 * env_.tuning.loaders; }  // half of the fibers (core/replica/loader.cc)
  void choose_long_search();

  Env& env_;
  std::map<uint64_t, std::weak_ptr<Standing>> standings_;
  size_t standings_after_sweep_ = 0;
  uint64_t arrivals_ = 0;
  size_t runs_ = 0;
  std::list<Run*> long_runs_;
  uint64_t chosen_ = 0;  // the number of the long search that may run
  fiber::Condition changed_{env_.scheduler};
};

}  // namespace mneme::search
