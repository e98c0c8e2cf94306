// Sends replies to a client while its session goes on reading commands.
//
// A client may send a long pipeline before it reads the first reply. If the session waited until the client reads, both
// would wait for each other forever. So the sender queues what the connection does not accept at once, and a fiber
// writes the queue. The fiber exists only while the queue is not empty.
//
//   ReplySender sender(clients, client, stream);            // outlives the scope
//   while (...) if (!sender.send(scope, replies)) break;   // after each batch
//   sender.finish();                                       // before the stream is closed
//
// Bounds: limits::kMaxUnsentBytes per connection, kMaxAllUnsentBytes per node, or less by its budget
// (core/replica/reply_memory.h). Above them send() waits until the client has read some replies, so the session reads
// no more commands. If a client reads nothing for kStalledClientTimeout, its connection is closed and the log says why,
// as in Redis at client-output-buffer-limit.
#pragma once

#include <deque>
#include <string>

#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/service/clients/clients.h"

namespace mneme::node {

class ReplySender {
 public:
  static constexpr Duration kStalledClientTimeout = 10s;

  ReplySender(Clients& clients, Client& client, env::Stream& stream)
      : clients_(clients), client_(client), stream_(stream), moved_(clients.local.env.scheduler) {}
  ~ReplySender() { clients_.memory.replies.unsent_bytes -= unsent_; }
  ReplySender(const ReplySender&) = delete;

  // Sends or queues `replies` and leaves it empty. The fiber that writes the queue runs in `scope`. Suspends only above
  // the bounds. False: the connection is closed.
  bool send(fiber::Scope& scope, std::string& replies);
  // Only queues `replies`, so a send() must follow. Does not suspend.
  void add(std::string& replies);
  // Suspends until everything is sent or the connection is closed.
  void finish();
  const size_t& unsent_bytes() const { return unsent_; }

 private:
  void enqueue(std::string& replies);
  bool fits() const;
  template <class Condition>
  bool wait_for(Condition&& condition);
  void write_queue();

  Clients& clients_;
  Client& client_;
  env::Stream& stream_;
  std::deque<std::string> queue_;
  size_t begin_ = 0;      // bytes of the first string in the queue that are sent already
  size_t unsent_ = 0;     // memory of the queue in bytes; also counted in ReplyMemory::unsent_bytes
  uint64_t taken_ = 0;    // how often the connection has accepted part of the queue
  bool writing_ = false;  // the fiber that writes the queue exists
  bool closed_ = false;
  fiber::Condition moved_;  // notified when `taken_` or `closed_` changes
};

}  // namespace mneme::node
