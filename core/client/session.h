// Assigns the numbers of one session, which let nodes execute each numbered command only once.
//
//   const uint64_t n = session.take();    // one number per command; all attempts at the command use it
//   ...                                   // SESSION SEQ n ACK session.acknowledged(), then the command
//   session.done_with(n);                 // the reply has arrived, or the call was given up
//
// Nodes refuse to execute an acknowledged number, however late an attempt arrives. A call that was given up may
// therefore release its number, too.
#pragma once

#include <cstdint>
#include <set>

#include "core/fiber/sync.h"
#include "core/store/ids.h"
#include "core/store/limits.h"

namespace mneme::client {

class Session {
 public:
  Session(fiber::Scheduler& scheduler, SessionId id, uint64_t kept_replies = limits::kMaxSessionReplies)
      : id_(id), window_((kept_replies + 1) / 2), advanced_(scheduler) {}

  SessionId id() const { return id_; }
  // The greatest n such that no number up to n is in use.
  uint64_t acknowledged() const { return open_.empty() ? taken_ : *open_.begin() - 1; }
  // Returns the next number. Suspends while too many numbers after acknowledged() were taken, because the nodes would
  // refuse another one.
  uint64_t take();
  void done_with(uint64_t number);

 private:
  SessionId id_;
  uint64_t window_;     // half of what nodes keep, because they learn of an acknowledgement only with a later command
  uint64_t taken_ = 0;  // the last number taken
  std::set<uint64_t> open_;    // numbers in use
  fiber::Condition advanced_;  // notified when acknowledged() grows
};

}  // namespace mneme::client
