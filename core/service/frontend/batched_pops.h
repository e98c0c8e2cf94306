// The blocking pops that a pipeline has put into its batch, like commands that do not wait.
//
// A pop that finds an element then shares one log entry and one sync with its neighbours. If it finds none, its shard
// executes none of the client's later commands. The session then goes back in its input, parses the pop again, and
// waits for an element (core/service/notify/blocking/waiter.h):
//
//   client sends    LPUSH a x, BLPOP a 0, BLPOP b 0, INCR n
//   first batch     LPUSH a x, BLPOP a 0, BLPOP b 0 (null), INCR n (not executed)
//   then            BLPOP b 0 waits; INCR n is parsed again afterwards
//
// So only a command that has no effect before its shard executes it may follow a pop in a batch. No function suspends.
#pragma once

#include <vector>

#include "core/service/frontend/client_input.h"
#include "core/service/server/server.h"

namespace mneme::node {

class BatchedPops {
 public:
  // All references outlive this object.
  BatchedPops(Server& server, Client& client, ClientInput& input) : server_(server), client_(client), input_(input) {}

  // Call this for the client's latest command if it is a blocking one. Returns true if the command goes into the batch,
  // with Request::may_block.
  bool admit(const kv::CommandSpec& spec, kv::Args args);
  bool is_empty() const { return pops_.empty(); }
  // True if the command may follow a pop in the batch. `spec` is null for a malformed command.
  bool may_follow(const kv::CommandSpec* spec) const;
  // Call when the batch is executed, with ClientBatch::execute()'s result. Goes back in the input unless that is 0.
  void end_batch(uint64_t unanswered);

 private:
  struct Pop {
    uint64_t number;  // The command's number on its connection.
    size_t position;  // The command's position in the input.
  };

  Server& server_;
  Client& client_;
  ClientInput& input_;
  std::vector<Pop> pops_;
  uint64_t must_wait_ = 0;  // the number of the pop that has found nothing
};

}  // namespace mneme::node
