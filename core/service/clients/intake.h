// Bounds the long requests that a node reads and executes at once. The others wait in their sockets.
//
//   Intake::Ticket ticket(intake);
//   ticket.wait_for_room(bytes);   // before each read, with what the connection will then hold
//   ticket.begin_read(held);
//   ticket.end_read(held);
//   ticket.leave();                // when these commands are answered
//
// A write is copied several times on its way: into an entry, for the log, for each peer. So fifty clients with values
// of a megabyte would take more than a small node has.
//
// Requests are admitted in the order of their arrival, and the first one always. Smaller ones may overtake the others,
// using up to a quarter of `max_bytes` extra. An admitted request counts against `max_bytes` for only a second, so a
// client that sends slowly, or a shard without a leader, does not hold the others up for long.
//
// Slow requests can pile up that way, and then Buffers would close connections. So a request also waits until it fits
// into `buffered_bytes` beside the earlier ones. These keep their room until they are answered, unless their client is
// silent for two seconds, or would need more than a minute for the whole request.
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

  size_t max_bytes = SIZE_MAX;
  size_t buffered_bytes = SIZE_MAX;  // the bound of Buffers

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
    // Around each read from the client. `held`: the bytes that have arrived so far.
    void begin_read(size_t held) {
      if (bytes_ != 0) note_progress(held, /*is_reading=*/true);
    }
    void end_read(size_t held) {
      if (bytes_ != 0) note_progress(held, /*is_reading=*/false);
    }
    void leave() {
      if (bytes_ != 0) intake_.remove(*this);
    }

   private:
    friend Intake;
    void queue(size_t bytes);
    void note_progress(size_t held, bool is_reading);

    Intake& intake_;
    fiber::Condition admitted_;
    size_t bytes_ = 0;
    std::optional<std::list<Ticket*>::iterator> place_;  // in queue_
    Instant admitted_at_;
    Instant keeps_room_until_;  // Until then, the request counts against `buffered_bytes`.
    bool waits_ = false;
  };

 private:
  void remove(Ticket& ticket);
  void admit();

  Env& env_;
  std::list<Ticket*> queue_;  // admitted and waiting ones, the oldest first
};

}  // namespace mneme::node
