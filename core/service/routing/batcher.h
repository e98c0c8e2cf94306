// Joins what the clients of a node send to one shard in the same turn of the reactor. A node then pays for a forward, a
// log entry or a read index once for each shard and turn, however many connections it has.
//
//   Batcher::Member member(batcher, requests, true); // takes the parts that it can join
//   ...                                              // the caller sends member.rest() by itself
//   member.wait(deadline);                           // suspends; then each request that was taken has its outcome
//
// A part is what one client has for one shard. It is joined whole or not at all, so it keeps its order. A shard gets
// three kinds of batches:
//
//   cheap writes   Each command is cheap and has a short reply, so no client waits for the work of another.
//   units          Other writes, transactions, scripts and steps of two-phase commit. After a client with much work
//                  or long replies, the entry defers the others (core/kv/machine/entry_budget.h).
//   reads          Commands that name keys, scripts that have not written lately, and writes that seem idle. The
//                  replica answers what it can at once (Call::answers_at_once). The rest, such as a read from files, is
//                  kNotDone, and the caller sends it again by itself.
//
// A log makes one sync at a time, so if two groups of writers take turns, each waits for two syncs. Therefore a few new
// writes wait for the many that are under way, at most for two syncs. They then wait up to a quarter of a sync for the
// next writes of those clients, and all leave together.
//
// Joined reads go to the follower on this node if it has all keys in memory, so each replica serves its own clients. If
// that follower does not answer within a quarter of a heartbeat interval, reads go to the leader for an election
// timeout.
#pragma once

#include <array>
#include <boost/container/small_vector.hpp>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "core/fiber/sync.h"
#include "core/replica/disk/sync_watch.h"
#include "core/service/routing/read_hints.h"
#include "core/transport/dispatcher.h"

namespace mneme::node {

class Batcher {
  struct Batch;

 public:
  // One client's share in joined batches. If it ends early, the batches go on for the other members.
  class Member {
   public:
    // The requests are routed, and outlive the Member. Without `joins_reads` it leaves the parts that have only reading
    // commands. Does not suspend.
    Member(Batcher& batcher, std::span<replica::Request* const> requests, bool joins_reads);
    ~Member();
    Member(const Member&) = delete;
    Member& operator=(const Member&) = delete;

    const std::vector<replica::Request*>& rest() const { return rest_; }

    struct Summary {
      GroupId costly;               // A group whose batch was costly (Call::was_costly); 0 if there is none.
      bool has_reads_left = false;  // True if the caller should send some reads again without a pause.
    };
    Summary wait(Instant deadline);

   private:
    friend Batcher;
    struct Part {
      GroupId group;
      boost::container::small_vector<replica::Request*, 4> requests = {};
      std::shared_ptr<Batch> batch = nullptr;  // Null if the part was not joined, or has left.
      bool is_tried_as_reads = false;          // The requests have the flag kv::kAsRead.
      size_t position = 0;                     // The position of the part's first request in the batch.
    };

    void join(Part& part, bool joins_reads);
    void end_trial_as_reads(Part& part);
    void give_up(bool only_here);
    void leave(Part& part);

    Batcher& batcher_;
    std::vector<Part> parts_;
    std::vector<replica::Request*> rest_;
    size_t unsettled_ = 0;     // The number of parts without an outcome.
    bool reads_here_ = false;  // a part goes to a follower on this node
    fiber::Condition settled_;
  };

  // All references outlive the Batcher.
  Batcher(Env& env, const Config& config, const MapCache& map, Dispatcher& dispatcher, const replica::SyncWatch& syncs)
      : env_(env), config_(config), map_(map), dispatcher_(dispatcher), syncs_(syncs), opened_(env.scheduler) {}

  // The fiber that sends the batches, after all fibers that were ready have run. Runs until cancelled.
  void run();
  // A blocked client is about to take its element.
  void expect_pop() { has_pops_ = true; }
  // Call before a client's command is sent in any way, which could otherwise take that element. Does not suspend.
  void send_pops() {
    if (has_pops_) send_all(/*writes_too=*/true);
  }

 private:
  enum Kind : uint8_t { kCheapWrites, kUnits, kReads, kKinds };
  struct Shard {
    std::array<std::weak_ptr<Batch>, kKinds> open;  // The batches that are not sent yet, and take further parts.
    size_t lone_reads = 0;  // This many further reads are sent alone, because joined ones were deferred.
    Instant reads_here_from{INT64_MIN};
  };

  bool fits(size_t commands, size_t bytes) const;
  std::shared_ptr<Batch> open(GroupId group, Kind kind, std::span<replica::Request* const> requests);
  bool tries_as_reads(GroupId group, std::span<replica::Request* const> requests);
  Duration sync_time() const;
  void gather_writes();
  void send_all(bool writes_too);
  void send(Batch& batch);
  void settled(Batch& batch);

  Env& env_;
  const Config& config_;
  const MapCache& map_;
  Dispatcher& dispatcher_;
  const replica::SyncWatch& syncs_;
  std::map<GroupId, Shard> shards_;
  std::vector<std::shared_ptr<Batch>> unsent_;
  ReadHints script_hints_;
  // The next four count parts with writes.
  size_t unsent_writers_ = 0;
  size_t sent_writers_ = 0;     // Sent, and not settled.
  size_t last_writers_ = 0;     // Sent together by the last send_all().
  size_t awaited_writers_ = 0;  // Settled lately, less those that have joined since.
  Instant awaited_until_;
  bool has_unsent_reads_ = false;
  bool has_pops_ = false;
  fiber::Condition opened_;
};

}  // namespace mneme::node
