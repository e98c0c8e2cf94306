// What a command sees of its unit, if it needs more than the keys: scripts, messages, time and savepoints.
//
// The Executor (executor.h) owns it. None of a unit's changes is seen before commit(). execute() throws what the
// table's meter does (meter.h).
#pragma once

#include "core/kv/executor/key_copies.h"
#include "core/kv/executor/key_reader.h"
#include "core/kv/executor/obstacle.h"
#include "core/kv/script_calls.h"
#include "core/kv/script_table.h"
#include "core/kv/table/demand.h"
#include "core/kv/table/table.h"
#include "core/script/interpreter.h"

namespace mneme::kv {

class RunningUnit {
 public:
  // `demand`: of the current unit, over all its attempts; made when it is first needed.
  RunningUnit(Table& table, ScriptTable& scripts, script::Interpreter& lua, std::shared_ptr<Demand>& demand,
              KeyCopies* copies)
      : table(table), scripts(scripts), lua(lua), copies(copies), demand_(demand) {}

  const Rules& rules() const { return *table.rules; }
  void begin_entry() { overruns = committed_overruns_ = 0; }
  // `position`: in the batch. `pick`: a random number that is the same in each attempt and on all replicas.
  void begin_command(uint8_t database, size_t position, uint64_t pick);
  // For all commands but those with a MachineFunction. `args` passed check().
  void execute(const CommandSpec& spec, Args args, std::string& out);
  void remember_script(const std::string& sha, std::string_view source);  // after EVAL
  void publish(Publication publication);
  // True if the unit may end with Refusal::kNeedsOtherShards.
  bool may_cross_shards() const;
  // The log time in microseconds that TIME shows to the current script. With Rules::distinct_script_times, each script
  // that asks gets a later one than all before it.
  int64_t script_time_us();
  int64_t last_script_time_us() const { return script_time_us_; }  // of this attempt; 0: no script has asked
  // A script has seen this time of day on its coordinator, so later scripts here must see a later one.
  void pass_script_time(int64_t wall_us);

  // If true, the replies since the first missing piece are wrong, or absent.
  bool must_wait() const { return table.residency.has_missed() || (demand_ && demand_->wanted() > 0); }
  void commit();
  void undo();

  // For a script, which may have to be undone without the rest of its transaction.
  struct Savepoint {
    size_t steps;
    size_t publications;
    size_t events;
    size_t definitions;  // FLUSHALL removes those of indexes
  };
  Savepoint savepoint() {
    return {table.journal.savepoint(), effects.messages.size(), effects.events.size(), scripts.savepoint()};
  }
  void undo_to(Savepoint savepoint);

  Table& table;
  ScriptTable& scripts;
  script::Interpreter& lua;
  KeyCopies* const copies;          // null: the table is a shard's
  KeyReader* reader = nullptr;      // takes the place of the table, for a script outside the log
  bool shows_script_calls = false;  // see WantedEffects
  std::string_view audience;        // of the entry; see audience.h
  std::string_view permissions;     // of the current command; see CommandMeta
  bool is_on_full_disk = false;     // the current command has the flag kOnFullDisk
  bool reports_reads = false;       // the current command has the flag kReportsReads
  KeyUser key_user;                 // of the current command
  bool is_aborted = false;          // a watched key has changed, so no more commands of the transaction are executed
  bool lacks_writes = false;        // a script must wait and has not run to its end, so a later listing would be wrong
  size_t overruns = 0;              // scripts of the entry that have exceeded their budget
  Refusal obstacle;                 // that a script has met; the unit must be undone
  // Set by a successful COMMIT: what the session keeps in place of its reply. A view of the arguments.
  std::optional<std::string_view> committed_replies;
  Effects effects;    // of this attempt
  ValueSet compiled;  // the scripts for whose compilation this attempt has paid

 private:
  void run(const CommandSpec& spec, Args args, std::string& out);
  void list(const CommandSpec& spec, Args args, std::string& out);

  std::shared_ptr<Demand>& demand_;
  size_t next_listing_ = 0;  // the current command's ListCommand::position
  size_t committed_overruns_ = 0;
  int64_t script_time_us_ = 0;    // the last one of this attempt; 0: none
  bool has_script_time_ = false;  // it is that of the current command
};

}  // namespace mneme::kv
