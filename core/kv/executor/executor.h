// Runs a unit (a command, transaction or script) on a table, and returns its replies and its effects.
//
// The table is a shard's (machine/unit_applier.h), or has a coordinator's copies of keys (transactions/private_run.h).
// So a unit has the same budget, limits, time and events wherever its keys are.
//
//   executor.begin_entry();
//   executor.set_listeners(audience, wanted);
//
//   Executor::Attempt attempt(executor, metered, terms);
//   attempt.execute(args, meta);                 // for each command of the unit
//   const Executor::Ending ending = attempt.end();
//   attempt.finish(wants_changed_keys);          // commits or undoes
//   ... attempt.replies(), attempt.effects() ... // unless the ending is kRepeat
//
// No function suspends, unless the meter's terms have a lane (core/kv/costs/lane.h). With a lane, the functions throw
// if the lane cancels the unit, and the Attempt's destructor undoes the unit.
#pragma once

#include <memory>

#include "core/kv/entries/batch.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/replies/unit_replies.h"

namespace mneme::kv {

class Executor {
 public:
  // All arguments outlive the executor. See RunningUnit.
  Executor(Table& table, ScriptTable& scripts, script::Interpreter& lua, std::shared_ptr<Demand>& demand,
           KeyCopies* copies = nullptr)
      : unit_(table, scripts, lua, demand, copies) {}

  void begin_entry() { unit_.begin_entry(); }
  void end_entry() { replies_.shrink(); }
  // Applies to all later attempts. For `audience`, see core/kv/entries/audience.h.
  void set_listeners(std::string_view audience, const WantedEffects& wanted);
  // Between attempts, the effects hold the events of Table::sweep(), and the caller clears them.
  Effects& effects() { return unit_.effects; }
  size_t reply_bytes() const { return replies_.buffer().size(); }  // Counts only the current attempt.

  struct Terms {
    size_t position = 0;      // The index of the unit's first command in its batch.
    uint64_t seed = 0;        // Seeds the unit's random numbers. The same in each attempt and on all replicas.
    bool is_heard = true;     // If false, nobody gets the replies, so reads are skipped.
    bool counts_uses = true;  // see KeyUser::counts
    uint64_t read_work = 0;   // The work that earlier reads have taken from the budget that all reads share.
    const MachineCall* group = nullptr;  // needed by a MachineFunction
  };
  enum class Ending : uint8_t {
    kDone,
    kRepeat,      // the table has misses, the Demand has jobs, or the unit needs a lane
    kBlocked,     // A script has met a lock or a key of another shard (blocker.h). All commands are refused.
    kOverBudget,  // all commands are refused
  };

  class Attempt {
   public:
    Attempt(Executor& executor, const Meter::Terms& metered, const Terms& terms);
    ~Attempt();
    Attempt(const Attempt&) = delete;
    Attempt& operator=(const Attempt&) = delete;

    void execute(Args args, const CommandMeta& meta);
    // Takes the replies so far. Later commands are of another client, so they begin with fresh limits on replies.
    UnitReplies take_replies();
    Ending end();  // Call this after the last command.
    // Undoes the unit unless its ending is kDone. Otherwise commits it, but leaves the writes to copies in the journal.
    void finish(bool wants_changed_keys);

    UnitReplies& replies() const { return replies_; }
    Effects& effects() const { return unit_.effects; }
    // True if the meter stopped the unit, or the unit reached a page that is not in memory.
    bool was_stopped() const { return was_stopped_; }
    uint64_t read_work() const { return terms_.read_work; }
    // Leaves out the replies of reads, so the result is the same on all replicas.
    size_t replicated_reply_bytes() const { return replicated_reply_bytes_; }
    bool has_script_overrun() const { return unit_.overruns != overruns_before_; }
    // See RunningUnit.
    int64_t last_script_time_us() const { return unit_.last_script_time_us(); }
    std::optional<std::string_view> committed_replies() const { return unit_.committed_replies; }

   private:
    bool goes_on() const;
    void dispatch(Args args, const CommandMeta& meta, std::string& out);
    void write(const CommandSpec& spec, Args args, std::string& out);
    void read(const CommandSpec& spec, Args args, std::string& out);
    void run(const CommandSpec& spec, Args args, std::string& out);
    void run_with_guesses(const CommandSpec& spec, Args args, std::string& out);

    RunningUnit& unit_;
    Table& table_;
    UnitReplies& replies_;
    const Meter::Attempt metered_;
    Terms terms_;
    const size_t overruns_before_;
    size_t write_reply_bytes_ = 0;  // Leaves out the replies of scripts.
    size_t replicated_reply_bytes_ = 0;
    Ending ending_ = Ending::kRepeat;
    bool was_stopped_ = false;
    bool is_finished_ = false;
  };

 private:
  RunningUnit unit_;
  UnitReplies replies_;
};

}  // namespace mneme::kv
