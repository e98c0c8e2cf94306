// Answers commands, transactions and scripts that only read several shards, without locks or log entries.
//
// 1. Read the replicas on this node, all at one moment (local_snapshot.h).
// 2. Wait for a read index of each. All clients in one turn of the event loop share these.
// 3. Check that no key has changed or is locked.
//
// Each value was committed before that moment and still was the newest after it, so the moment is the linearization
// point. A transaction locks all its keys before it changes one, so step 3 also finds one that was seen in part.
#pragma once

#include <map>
#include <memory>

#include "core/service/routing/local_snapshot.h"
#include "core/service/routing/read_hints.h"
#include "core/service/routing/waves.h"

namespace mneme::node {

class SnapshotReads {
 public:
  // All references outlive this object.
  SnapshotReads(const LocalSnapshot::Parts& node, const Config& config, replica::ReplyMemory& memory)
      : node_(node), config_(config), memory_(memory), opened_(node.env.scheduler) {}

  // Asks for the read indexes, after all fibers that were ready have run. Runs until cancelled.
  void run();
  // Takes routed units of one client. Returns true if all are done, and false if they need locks or the shards'
  // leaders. Suspends for a quarter of a heartbeat interval at most.
  bool execute(Requests units);

 private:
  struct Round {
    explicit Round(fiber::Scheduler& scheduler) : moved(scheduler) {}

    fiber::Condition moved;
    std::map<GroupId, replica::Call> calls;  // without requests
  };

  bool read(Requests units, LocalSnapshot& snapshot);
  bool wait_for_read_indexes(const LocalSnapshot& snapshot);

  const LocalSnapshot::Parts node_;
  const Config& config_;
  replica::ReplyMemory& memory_;
  ReadHints hints_;
  Instant resumes_at_{INT64_MIN};  // After a replica has been late, no snapshot is tried before this time.
  std::shared_ptr<Round> unsent_;
  fiber::Condition opened_;
};

}  // namespace mneme::node
