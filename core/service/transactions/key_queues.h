// Lets the units of one node queue for their keys, so that only the first competes at the shards. That one takes the
// others along (commit_group.h).
//
//   KeyQueues::Place place(queues, key_hashes, budget);
//   place.wait(stall);   // until it is first, or another unit has served it
//   place.touch();       // whenever its attempt makes progress
//   place.pass_time();   // after its commit; the next unit goes on when `place` is destroyed
//
// A unit stops waiting if its queues do not move, because the first unit may be waiting for a shard that this one does
// not need. Waiting behind units that commit is no outage, so it does not count against a unit's timeout.
#pragma once

#include <map>
#include <span>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/replica/request.h"
#include "core/service/request_budget.h"

namespace mneme::node {

class KeyQueues {
 public:
  explicit KeyQueues(Env& env) : env_(env) {}

  class Place {
   public:
    // `budget` is used only while an earlier place exists.
    Place(KeyQueues& queues, std::vector<uint64_t> keys, RequestBudget& budget);
    ~Place() { leave(); }
    Place(const Place&) = delete;
    Place& operator=(const Place&) = delete;

    // Suspends. Returns true if the caller should run its unit, unless the deadline has passed. Returns false if
    // another unit has settled the requests.
    bool wait(Duration longest_stall);
    bool is_first() const;
    void touch() const;
    void pass_time() const;  // Counts this unit's progress as progress for the units behind it.

    // The waiting places that could share a commit with this one: those of its last group, then the others, each in
    // their order. Takes at most `max_count` from each queue.
    std::vector<Place*> followers(size_t max_count) const;
    // Joins the group of `first`; wait() then does not end before alight(). Returns the ticket for KeyQueues::find().
    uint64_t board(const Place& first);
    void alight(bool is_served);

    std::span<replica::Request* const> shared_requests;  // Empty if the unit goes alone.

   private:
    enum class State : uint8_t { kWaiting, kRunning, kAboard, kServed };

    bool can_follow(const Place& first) const;
    void leave();

    KeyQueues& queues_;
    std::vector<uint64_t> keys_;  // ascending
    const uint64_t ticket_;
    RequestBudget& budget_;
    State state_ = State::kWaiting;
    uint64_t followed_ = 0;  // the ticket of the unit that last took this one along
    fiber::Condition moved_;
  };

  size_t length(uint64_t key) const;
  void touch(uint64_t key);
  Place* find(uint64_t ticket) const;  // Returns null if the place's fiber was cancelled.

 private:
  struct Queue {
    std::map<uint64_t, Place*> places;  // Keyed by ticket.
    Instant moved_at{INT64_MIN};

    Place* first() const { return places.begin()->second; }
  };

  Env& env_;
  std::map<uint64_t, Queue> by_key_;
  std::map<uint64_t, Place*> by_ticket_;
  uint64_t last_ticket_ = 0;
};

}  // namespace mneme::node
