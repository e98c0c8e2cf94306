// Lets the units of one node take turns at their keys, so that only one of them competes at the shards.
//
//   KeyQueues::Place place(queues, key_hashes);
//   place.wait(deadline);   // then lock; the next unit goes on when `place` is destroyed
//
// This only saves refused PREPAREs. A unit goes on without its turn if its queues do not move, because the first unit
// may be waiting for a shard that this one does not need.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "core/env/env.h"
#include "core/fiber/sync.h"

namespace mneme::node {

class KeyQueues {
 public:
  KeyQueues(Env& env, Duration longest_stall) : env_(env), longest_stall_(longest_stall) {}

  class Place {
   public:
    Place(KeyQueues& queues, std::set<uint64_t> keys);
    ~Place();
    Place(const Place&) = delete;
    Place& operator=(const Place&) = delete;

    void wait(Instant deadline);  // suspends

   private:
    bool is_first() const;

    KeyQueues& queues_;
    const std::set<uint64_t> keys_;
    fiber::Condition moved_;
  };

 private:
  struct Queue {
    std::deque<Place*> places;
    Instant moved_at{INT64_MIN};  // when a place last ended
  };

  Env& env_;
  const Duration longest_stall_;
  std::map<uint64_t, Queue> by_key_;
};

}  // namespace mneme::node
