// A Call sends requests to one group as one batch, and waits for their outcome. They are executed together or not at
// all.
//
//   Call call(scheduler, group, origin, requests);
//   replica.proposer().propose(call);   // or read(call), or Forwarding::send()
//   call.wait();             // suspends until call.outcome is known; then each request has it too, and its reply
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/time.h"
#include "core/fiber/sync.h"
#include "core/kv/entries/batch.h"
#include "core/replica/request.h"
#include "core/store/ids.h"

namespace mneme::kv {
class Demand;
}

namespace mneme::replica {

// Lives on the stack of the waiting fiber. Whatever will settle the call keeps a pointer to it in a Register. The
// destructor removes that pointer, so a fiber that stops waiting needs no other cleanup.
class Call {
 public:
  // An index of waiting calls, implemented by PendingCalls and PendingForwards. forget() removes a call that is settled
  // or destroyed.
  class Register {
   public:
    virtual void forget(Call& call) = 0;

   protected:
    ~Register() = default;
  };

  // The requests outlive the call.
  Call(fiber::Scheduler& scheduler, GroupId group, const kv::Origin& origin, std::vector<Request*> requests)
      : group(group),
        origin(origin),
        requests(std::move(requests)),
        writes(replica::writes(this->requests)),
        settled_(scheduler) {}
  ~Call() { leave(); }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  // Sets the outcome of the call and of its requests, and wakes the waiting fiber. With kDone each request has its
  // reply already. Does nothing if the call is settled.
  void settle(Outcome how, std::string_view why = {}) {
    if (outcome != Outcome::kPending) return;
    leave();
    reads = {};
    outcome = how;
    reason = why;
    for (Request* request : requests) how == Outcome::kDone ? void(request->outcome = how) : request->settle(how, why);
    settled_.notify_all();
    if (on_settled) on_settled();
  }
  // Suspends until the call is settled.
  void wait() {
    settled_.wait_until([this] { return outcome != Outcome::kPending; });
  }
  // Called by the Register that has just added this call under (key_a, key_b).
  void registered(Register& where, uint64_t key_a, uint64_t key_b) {
    where_ = &where;
    this->key_a = key_a;
    this->key_b = key_b;
  }
  const Rules& rules() const { return rules_of(cluster_version); }
  std::string encoded() const {
    return encode(
        requests,
        {.cluster_version = std::max(cluster_version, kv::kLeastVersionInBatch), .epoch = epoch, .origin = origin});
  }

  const GroupId group;
  const kv::Origin origin;
  std::vector<Request*> requests;  // only the Batcher changes them (core/service/routing/batcher.h)
  const bool writes;               // the batch must go through the log
  Epoch epoch;                     // the shard's epoch in the map by which the batch was routed
  uint32_t cluster_version = 0;    // in that map
  std::string_view payload;        // the encoded batch, if it arrived encoded; empty: encode `requests`
  NodeId forwarded_to;             // the node that was asked to propose or read; 0: this one
  Term forwarded_at;               // the group's term when the batch was forwarded; 0: not known here
  bool bound_to_term = false;      // the batch can have an entry only of that term, and the replica here would apply it
  bool cut_off = false;            // the connection to `forwarded_to` broke, or that node is silent
  bool later_term_applied = false;  // this node has applied an entry of a term after `forwarded_at`
  Outcome outcome = Outcome::kPending;
  std::string reason;       // why the outcome is kNotDone or kUnknown, for the client
  NodeId leader;            // with kNotDone: the group's leader, as the refusing node knows it; 0: not known
  bool was_costly = false;  // the router then pauses before its client goes on
  // Of reads: none waits for files, the slow lane or an entry, or for much work or long replies before it. Such a read
  // is deferred instead (kv::Refusal).
  bool answers_at_once = false;
  std::function<void()> on_settled;  // may be empty; must neither suspend nor destroy the call
  uint64_t key_a = 0;                // chosen by the Register
  uint64_t key_b = 0;

  // How far a replica has come with a batch of reads.
  struct Reads {
    size_t answered = 0;  // requests
    size_t reply_bytes = 0;
    int64_t now_ms = 0;             // log time when the batch was first served; 0: not yet
    bool awaits_time = false;       // a key was due to expire
    uint64_t last_lock_id = 0;      // of the shard's locks at that time
    Instant locked_until = kNever;  // set when the next unit has met a lock
    std::shared_ptr<kv::Demand> demand;
    uint64_t wasted_work = 0;        // in attempts of the next unit
    bool is_slow = false;            // that unit
    std::shared_ptr<Call*> in_lane;  // the lane has a weak_ptr, by which it sees that the call has gone
  } reads;

 private:
  void leave() {
    if (Register* where = std::exchange(where_, nullptr)) where->forget(*this);
  }
  fiber::Condition settled_;
  Register* where_ = nullptr;
};

}  // namespace mneme::replica
