// Refuses writes while a node that must store them has too little memory.
//
// A node is full if its process uses more memory than Config::max_memory_bytes. A full node must still apply committed
// entries, so writes are refused before they are proposed. Every ping says whether its sender is full. The node that
// receives a write refuses it while any voter of the shard is full. Between two pings a voter may exceed its bound by
// the bytes that are written in that time; the default bound leaves room for them.
#pragma once

#include <cstdint>

#include "core/base/error.h"
#include "core/base/time.h"
#include "core/kv/command.h"

namespace mneme::node {

struct Server;

// The flags in a ping.
enum MemoryFlag : uint8_t {
  kMemoryFull = 1,  // the sender is full
  kVoterFull = 2,   // a voter of a shard that the sender leads is full; for nodes that get no pings from that voter
};

// The memory that this process uses: measured at most every 100 ms, plus the growth of the data since.
class MemoryUse {
 public:
  size_t bytes(const Server& server) const;
  // True if `more` bytes certainly fit. Measures only now and then, so it is cheap enough for every command.
  bool has_plenty(const Server& server, size_t more) const;
  // Makes the next has_plenty() look at the bound and at bytes() again.
  void revoke_credit() { credit_uses_ = 0; }

 private:
  mutable Instant measured_at_{INT64_MIN};
  mutable size_t process_ = 0;        // bytes of the process at `measured_at_`
  mutable size_t data_ = 0;           // bytes of all state machines at `measured_at_`
  mutable size_t credit_ = 0;         // bytes that has_plenty() may still grant without a look at bytes()
  mutable uint32_t credit_uses_ = 0;  // how many times it may do so
  mutable Instant credit_until_;      // and until when, because other nodes' writes and buffers take memory too
};

// The MemoryFlags of this node, for its pings.
uint8_t memory_flags(const Server& server);

// The fiber that frees memory on a node that is nearly full. Log entries stay in memory until a checkpoint covers them,
// so it takes checkpoints early. Runs until cancelled.
Result<void> keep_memory_free(const Server& server);

// True if the command must be refused with kOutOfMemory (kv/errors.h). Only for commands with the flag kDenyOom.
bool refuse_for_memory(const Server& server, const kv::CommandSpec& spec, kv::Args args);

}  // namespace mneme::node
