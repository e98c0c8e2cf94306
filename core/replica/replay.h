// Applies log entries to a state machine that belongs to no running Replica.
#pragma once

#include <memory>
#include <vector>

#include "core/replica/applier.h"
#include "core/replica/storage.h"

namespace mneme::replica {

// Collects the splits in the entries. The caller sets `now` before each entry.
struct Splits final : kv::ReplySink {
  struct Split {
    raft::LogPosition entry;
    kv::SplitRequest request;
    std::unique_ptr<kv::StateMachine> child;
  };

  bool listens() const override { return false; }
  void reply(size_t, kv::Execution, std::string_view) override {}
  void split(const kv::SplitRequest& request, std::unique_ptr<kv::StateMachine> child) override {
    all.push_back({now, request, std::move(child)});
  }

  raft::LogPosition now;
  std::vector<Split> all;
};

// Applies the entry, and loads in this fiber what it needs. Suspends. Writes no file, so it suits tools.
Result<void> replay(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink);

// Applies the entry for a node that starts. Like a running replica it lets other fibers run, evicts and spills. The
// calling fiber serves as the slow lane.
Result<void> replay(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink, Env& env,
                    Storage& storage, GroupId group);

}  // namespace mneme::replica
