// Bounds the long requests that a node reads and executes at once. The others wait in their sockets.
//
//   Intake::Ticket ticket(intake);
//   ticket.wait_for_room(bytes);   // before each read, with what the connection will then hold
//   ticket.leave();                // when these commands are answered
//
// A write is copied several times on its way: into an entry, for the log, for each peer. So fifty clients with values
// of a megabyte would take more than a small node has.
//
// Requests are admitted in the order of their arrival, and the first one always. Smaller ones may pass within a quarter
// more. An admitted request counts for only a second, so a client that sends slowly, or a shard without a leader, does
// not hold the others up for long. Buffers bounds what gathers that way.
#pragma once

#include <list>
#include <optional>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/store/tuning.h"

namespace mneme::node {

class Intake {
 public:
  explicit Intake(Env& env) : env_(env) {}

  size_t most_bytes = SIZE_MAX;

  // The place of one connection. The Intake outlives it.
  class Ticket {
   public:
    explicit Ticket(Intake& intake) : intake_(intake), admitted_(intake.env_.scheduler) {}
    ~Ticket() { leave(); }
    Ticket(const Ticket&) = delete;
    Ticket& operator=(const Ticket&) = delete;

    void wait_for_room(size_t bytes) {
      if (bytes > intake_.env_.tuning.long_request_bytes && bytes > bytes_) queue(bytes);
    }
    void leave() {
      if (bytes_ != 0) intake_.remove(*this);
    }

   private:
    friend Intake;
    void queue(size_t bytes);

    Intake& intake_;
    fiber::Condition admitted_;
    size_t bytes_ = 0;
    std::optional<std::list<Ticket*>::iterator> place_;  // in queue_
    Instant counts_until_;
    bool waits_ = false;
  };

 private:
  void remove(Ticket& ticket);
  void admit();

  Env& env_;
  std::list<Ticket*> queue_;  // admitted and waiting ones, the oldest first
};

}  // namespace mneme::node
