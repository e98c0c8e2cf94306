// Applies the units of a log entry one by one: admits a unit, looks it up in its session, has the Executor run it, and
// gives its effects and replies to the sink.
//
// A shard refuses (core/kv/replies/refusal.h):
//   - a command with a key whose slot the shard does not have;
//   - a unit that needs shard locks (executor/blocker.h), unless the shard has all slots; without
//     Rules::cross_shard_transactions also any other transaction over several slots;
//   - a unit that uses keys, while the shard is loading a backup (stored/restore_mark.h);
//   - a unit that meets a locked key or one of another shard (executor/blocker.h), and the later units of its client;
//   - a unit that exceeds its budget (meter.h), and all units once the entry has used up its own (entry_budget.h).
// Refused commands have had no effect, so the sender may send them again.
//
// Sessions (session.h). A command with a session is executed at most once per (session, sequence, slot). A transaction
// counts as one command under the slot of its first key. If it is retried after a split, the shard that has this slot
// now either repeats the replies or reports that the transaction was not executed.
#pragma once

#include <optional>
#include <vector>

#include "core/kv/executor/executor.h"
#include "core/kv/machine/entry_budget.h"
#include "core/kv/machine/state_machine.h"

namespace mneme::kv {

class UnitApplier {
 public:
  // `demand` collects the data that the current unit lacks. Both arguments must outlive the applier.
  UnitApplier(StateMachine& machine, std::shared_ptr<Demand>& demand)
      : executor(machine.table(), machine.scripts(), *machine.resources().lua, demand),
        machine_(machine),
        table_(machine.table()),
        demand_(demand) {}

  void begin_entry(const BatchHeader& header);
  void end_entry();

  size_t position() const { return entry_->position; }  // The index of the next unit's first command.
  void skip_applied(BatchReader& reader);               // Moves a new reader of the entry past the applied commands.
  enum class Step : uint8_t {
    kApplied,
    kNeedsJobs,  // The unit is undone. Run the jobs of the demand, and try again.
    kNeedsLane,  // The unit is undone. Try again in a lane.
  };
  // Consumes the next unit of `reader`, which is not at its end. May suspend if it has a lane.
  Step apply_next(BatchReader& reader, ReplySink& sink, Lane* lane);

  Executor executor;
  Expired expired;               // Counts over all entries.
  uint64_t unspilled_bytes = 0;  // The bytes that the entry has written since the caller cleared this.
  // Whether the last entry with many long values found them in the cache. Needed because scripts do not name all their
  // keys.
  bool had_values_cached = false;

 private:
  struct EntryProgress {
    EntryBudget budget;
    size_t position = 0;
    bool defers_client = false;  // The remaining units of the current client are deferred.
    // The rest differs between replicas.
    uint64_t wasted_work = 0;  // The work of the failed attempts of the next unit.
    bool is_slow = false;      // The next unit needs a lane.
  };

  // In these, meta_ and args_ have the unit's first command, which `reader` has just read.
  Step admit(BatchReader& reader, ReplySink& sink, Lane* lane);
  Step admit_to_session(BatchReader& reader, ReplySink& sink, Lane* lane, uint16_t slot, const Refusal& refusal);
  // `kept` is null without a session. Otherwise it receives the replies that the session must keep, if any.
  Step execute(BatchReader& reader, ReplySink& sink, Lane* lane, std::optional<std::string>* kept);
  Step refuse(BatchReader& reader, ReplySink& sink, const Refusal& refusal, Execution outcome = Execution::kRefused);
  Step repeat(BatchReader& reader, ReplySink& sink, std::string_view kept);

  bool next_of_unit(BatchReader& reader);
  bool must_block(std::string_view reply) const;
  void charge(const Executor::Attempt& attempt, Executor::Ending ending);
  Step plan_next_attempt(bool was_stopped, uint64_t work);
  void note_blocker(const Refusal& blocker);
  void reached(Probe probe) const { table_.cache()->reached(probe); }

  StateMachine& machine_;
  Table& table_;
  std::shared_ptr<Demand>& demand_;
  std::optional<EntryProgress> entry_;
  CommandMeta meta_;
  std::vector<std::string_view> args_;
};

}  // namespace mneme::kv
