// Applies log entries to a state machine that no running Replica has.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "core/replica/applier.h"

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

// Applies the entry, and loads in this fiber what it needs. Suspends. `between_units` is called whenever the entry
// waits, and may spill.
inline Result<void> replay(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink,
                           const std::function<Result<void>()>& between_units = {}) {
  storage::Pace pace;
  for (;;) {
    TRY(apply_entry(machine, entry, sink));
    const std::shared_ptr<kv::Demand> demand = machine.waiting();
    if (!demand) return {};
    if (between_units) TRY(between_units());
    for (kv::Demand::Job& job : demand->take_jobs()) TRY(demand->run(job, machine.table(), pace));
  }
}

}  // namespace mneme::replica
