// A replica for tests of costly units: it has a lane, spills, and stamps limits on its entries.
#pragma once

#include "core/kv/replies/errors.h"
#include "tests/unit/kv/support.h"

namespace mneme::kv::testing {

using Wait = StateMachine::Wait;
using Units = std::vector<std::vector<Words>>;  // Several commands in one unit form a transaction.

inline const std::string kOverrun = "-ERR command exceeded the limit of ";

inline Words lua(const std::string& source) { return {"EVAL", source, "0"}; }

// Applies entries as a replica does, and evicts all that it may whenever a unit is suspended.
struct Host : Lane {
  explicit Host(const Tuning& tuning = {}) : driver(tuning) {}

  virtual ~Host() = default;

  void pause() override {
    ++pauses;
    driver.engine().tidy_fully();
    if (on_pause) on_pause();
  }
  void throw_if_cancelled() override {
    if (is_cancelled) throw fiber::Cancelled();
  }
  void wait_for(const std::shared_ptr<Demand>& demand) override {
    ++waits;
    run_jobs(*demand, driver.machine());
  }

  std::string payload_of(const Units& units, uint32_t version = kVersionWithBudgets) {
    Batch batch;
    batch.builder = BatchBuilder({version, driver.machine().shard().epoch, driver.now, driver.now, {}, limits});
    for (const std::vector<Words>& unit : units) {
      if (unit.size() == 1)
        batch.add(unit[0]);
      else
        batch.transaction(unit);
    }
    return batch.finish();
  }
  void apply(std::string_view payload, ReplySink& sink) {
    StateMachine& machine = driver.machine();
    Engine& engine = driver.engine();
    do {
      const bool is_slow = machine.waits_for(Wait::kLane);
      machine.apply(machine.applied().next(), payload, sink, is_slow ? this : nullptr).value();
      slow_units += is_slow ? 1 : 0;
      max_bytes = std::max(max_bytes, engine.bytes());
      if (machine.waits_for(Wait::kSpill)) {
        spill(machine.table(), engine.store, storage::testing::kWritingGroup, engine.pace).value();
        ++spills;
      }
      if (machine.waiting()) run_jobs(*machine.waiting(), machine);
    } while (machine.waiting());
  }
  Words run(const Units& units, uint32_t version = kVersionWithBudgets) {
    Collected done;
    apply(payload_of(units, version), done);
    return done.replies;
  }

  Driver driver;
  EntryLimits limits;
  std::function<void()> on_pause;
  bool is_cancelled = false;
  size_t pauses = 0;
  size_t waits = 0;
  size_t spills = 0;
  size_t slow_units = 0;
  size_t max_bytes = 0;  // The peak size of the cache between two units.
};

}  // namespace mneme::kv::testing
