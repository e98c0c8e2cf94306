// What a command sees of its unit, if it needs more than the keys: scripts, messages, time and savepoints.
//
// The Executor (executor.h) owns the RunningUnit. None of a unit's changes is seen before commit(). execute() lets the
// exceptions of the table's meter through (meter.h).
#pragma once

#include "core/kv/effects/script_calls.h"
#include "core/kv/executor/blocker.h"
#include "core/kv/executor/key_copies.h"
#include "core/kv/executor/key_reader.h"
#include "core/kv/state/script_table.h"
#include "core/kv/table/demand.h"
#include "core/kv/table/table.h"
#include "core/script/interpreter.h"

namespace mneme::kv {

class RunningUnit {
 public:
  // `demand` belongs to the current unit and lasts over all its attempts. It is created when it is first needed.
  RunningUnit(Table& table, ScriptTable& scripts, script::Interpreter& lua, std::shared_ptr<Demand>& demand,
              KeyCopies* copies)
      : table(table), scripts(scripts), lua(lua), copies(copies), demand_(demand) {}

  const Rules& rules() const { return *table.rules; }
  void begin_entry() { overruns = committed_overruns_ = 0; }
  // `position` is the command's index in the batch. `pick` is a random number that is the same in each attempt and on
  // all replicas.
  void begin_command(uint8_t database, size_t position, uint64_t pick);
  // For all commands but those with a MachineFunction. `args` passed check().
  void execute(const CommandSpec& spec, Args args, std::string& out);
  void remember_script(const std::string& sha, std::string_view source);  // Called after EVAL.
  void publish(Publication publication);
  // True if the unit may end with Refusal::kNeedsOtherShards.
  bool may_cross_shards() const;
  // The log time in microseconds that TIME shows to the current script. With Rules::distinct_script_times, each script
  // that asks gets a later one than all before it.
  int64_t script_time_us();
  // The last result of script_time_us() in this attempt, or 0 if no script has asked.
  int64_t last_script_time_us() const { return script_time_us_; }
  // A script has seen this time of day on its coordinator, so later scripts here must see a later one.
  void pass_script_time(int64_t wall_us);

  // True if the unit needs data that is not there yet. All replies since the first miss are then wrong or absent.
  bool must_wait() const { return table.residency.has_missed() || (demand_ && demand_->wanted() > 0); }
  void commit();
  void undo();

  // For a script, which may have to be undone without the rest of its transaction.
  struct Savepoint {
    size_t steps;
    size_t publications;
    size_t events;
    size_t definitions;  // FLUSHALL removes the definitions of search indexes.
  };
  Savepoint savepoint() {
    return {table.journal.savepoint(), effects.messages.size(), effects.events.size(), scripts.savepoint()};
  }
  void undo_to(Savepoint savepoint);

  Table& table;
  ScriptTable& scripts;
  script::Interpreter& lua;
  KeyCopies* const copies;          // Null if the table belongs to a shard.
  KeyReader* reader = nullptr;      // takes the place of the table, for a script outside the log
  bool shows_script_calls = false;  // see WantedEffects
  std::string_view audience;        // The subscriptions that the log entry lists (audience.h).
  std::string_view permissions;     // The current command's permissions (CommandMeta).
  bool is_on_full_disk = false;     // the current command has the flag kOnFullDisk
  bool reports_reads = false;       // the current command has the flag kReportsReads
  KeyUser key_user;                 // Describes the current command.
  bool is_aborted = false;          // a watched key has changed, so no more commands of the transaction are executed
  bool lacks_writes = false;        // a script must wait and has not run to its end, so a later listing would be wrong
  size_t overruns = 0;              // scripts of the entry that have exceeded their budget
  Refusal blocker;                  // The lock or foreign key that a script has met. If set, the unit must be undone.
  // Set by a successful COMMIT: the replies that the session keeps in place of COMMIT's own. Points into the arguments.
  std::optional<std::string_view> committed_replies;
  Effects effects;    // The effects of this attempt.
  ValueSet compiled;  // the scripts for whose compilation this attempt has paid

 private:
  void run(const CommandSpec& spec, Args args, std::string& out);
  void list(const CommandSpec& spec, Args args, std::string& out);

  std::shared_ptr<Demand>& demand_;
  size_t next_listing_ = 0;  // the current command's ListCommand::position
  size_t committed_overruns_ = 0;
  int64_t script_time_us_ = 0;    // The last script time of this attempt, or 0 if there is none.
  bool has_script_time_ = false;  // True if script_time_us_ belongs to the current command.
};

}  // namespace mneme::kv
