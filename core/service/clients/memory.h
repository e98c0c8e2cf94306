// Keeps a node within its budget of memory. write_admission.h refuses the writes for which there is no room.
//
// The budget is Config::max_memory_bytes. The cache (core/kv/table/cache.h) gets what the other consumers
// (core/replica/memory_account.h) and a margin leave of it. The margin covers memory that nothing counts, and grows if
// the process is too large all the same, for example by fragmentation. Dirty records cannot be evicted, so the replica
// with most of them is flushed early.
//
// Before cluster version 4 a collection is loaded as a whole, so it may take a quarter of the budget. The leader writes
// that limit into each entry (core/kv/entries/batch.h), so all replicas refuse the same writes.
#pragma once

#include <cstdint>

#include "core/base/error.h"
#include "core/base/time.h"
#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/replica/replica_table.h"
#include "core/replica/storage.h"
#include "core/service/clients/buffers.h"
#include "core/service/clients/disk_room.h"
#include "core/service/clients/intake.h"

namespace mneme::node {

// The flags in a ping.
enum MemoryFlag : uint8_t {
  kMemoryFull = 1,  // of the sender
  kVoterFull = 2,   // of a voter of a shard that the sender leads; for nodes that get no pings from that voter
  kDiskFull = 4,    // of the sender
  // A shard that the sender leads has no majority with room on its disks.
  kVoterDiskFull = 8,
  kReserveLow = 16,       // the sender has less than half of its working room
  kVoterReserveLow = 32,  // like kVoterDiskFull
};

// Owns the budget, and divides it among the cache and the memory of clients.
class MemoryBudget {
 public:
  // All references outlive this object.
  MemoryBudget(Env& env, const Config& config, const Identity& identity, replica::ReplicaTable& replicas,
               replica::Storage& storage, replica::DiskReserve& reserve);

  size_t limit() const { return limit_; }  // the budget, in bytes; 0: none
  void set_limit(size_t bytes);

  // The memory that this process uses, measured at most every 100 ms.
  size_t bytes() const;
  // Applied log entries that Raft still has.
  size_t log_bytes() const;
  // kMemoryFull, kDiskFull and kReserveLow, determined every 100 ms, after many writes, and after each review.
  uint8_t own_flags() const;

  // Must be called once before the replicas are opened.
  void set_cache_limit();
  // The fiber that sets the cache's limit, goes on evicting, and asks for early flushes. Runs until cancelled.
  Result<void> run();

  // Connections take their memory from these, and this class sets their bounds.
  Buffers buffers;
  Intake intake;
  replica::ReplyMemory& replies;

  DiskRoom disk;

 private:
  size_t session_bytes() const;
  size_t script_bytes() const;
  size_t max_unsaved_bytes() const;
  size_t least_cache_limit();
  void bound_access_times();
  void bound_requests();
  void flush_early(bool makes_room);
  void trim_logs();
  bool rest();

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  replica::ReplicaTable& replicas_;
  replica::Storage& storage_;
  size_t limit_;
  mutable Instant measured_at_{INT64_MIN};
  mutable size_t process_ = 0;  // bytes of the process at `measured_at_`
  mutable Instant flagged_at_{INT64_MIN};
  mutable uint64_t applied_when_flagged_ = 0;
  mutable uint8_t flags_ = 0;
  Instant adjusted_at_{INT64_MIN};  // the measurement by which extra_margin_ was last changed
  size_t extra_margin_ = 0;
  size_t largest_used_ = 0;  // Cache::largest_used of the previous period
  Instant period_ends_{INT64_MIN};
};

}  // namespace mneme::node
