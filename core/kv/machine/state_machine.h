// The state machine of a group: keys, sessions, scripts and shard state, which change only by applying log entries.
//
//   machine.apply(index, payload, sink);     // a batch of commands (batch.h); the sink gets the replies
//   machine.configure(index, configuration); // a configuration entry
//   machine.skip(index);                     // a leader's no-op
//   machine.read(spec, args, options, ...);  // a read that bypasses the log
//
// Keys that are not in memory. No function suspends, unless it gets a lane. If a unit (a command or a transaction)
// needs something from the files, apply() undoes the unit and returns; waiting() then says what is lacking
// (stored/demand.h). The caller has that loaded, and calls apply() with the same entry again, which continues with that
// unit.
//
// Costly entries. Each unit has a budget (meter.h), and is undone with an error if it exceeds that. Once the budget of
// the entry is used up (entry_budget.h), its other units are refused with kDeferred. apply() also returns, with
// waiting() set, for the reasons that Wait names. These are choices of one replica.
//
// Determinism. apply() depends only on the state and the entry, never on clocks, options, randomness or caches.
// Replicas that have applied the same entries have the same digest, and give the same replies, although their files
// differ. Limits that are constants of the build influence the state too, so changing one requires a new cluster
// version.
//
// Time. Log time (store.h) is the greatest log time of all applied batches. Each applied batch also removes a bounded
// number of expired keys and idle sessions.
//
// Shards. The log of a group decides which slots the group has (shard_state.h). A new group has none until it applies
// mneme.begin. Until then it executes only commands that need no shard: internal writes, SESSION OPEN and SESSION
// CLOSE. The meta group begins with an empty set of slots, so it never executes commands on keys. A shard refuses:
//   - a batch that was routed before the shard's slots last changed, as a whole (ReplySink::stale);
//   - a command with a key whose slot the shard does not have;
//   - a transaction with a command about all keys, unless the shard has all slots; before cluster version 4 also any
//     other transaction over several slots;
//   - a unit that meets a locked key or one of another shard (loans/obstacle.h).
// Refused commands were certainly not executed, so the sender may send them to another shard.
//
// Shard map. The machine of the meta group also holds the shard map (core/shard/map.h), which only mneme.alter changes.
//
// Sessions (session.h). A command with a session is executed at most once per (session, sequence, slot). A transaction
// counts as one command under the slot of its first key. If it is retried after a split, the shard that has this slot
// now either repeats the replies or reports that the transaction was not executed.
//
// Reads. read() returns the state as applied. The caller makes reads linearizable by a read index (core/replica). If
// read() meets a key that has expired by the caller's estimate of log time, but not yet by log time itself, it returns
// kExpiryDue. The caller then commits a batch without commands, which advances log time, and reads again.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/chance.h"
#include "core/base/error.h"
#include "core/base/ids.h"
#include "core/kv/batch.h"
#include "core/kv/command.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/internal.h"
#include "core/kv/machine/entry_budget.h"
#include "core/kv/machine/prefetcher.h"
#include "core/kv/session.h"
#include "core/kv/shard_state.h"
#include "core/kv/staging.h"
#include "core/kv/table/demand.h"
#include "core/kv/table/reading.h"
#include "core/kv/table/table.h"
#include "core/shard/map.h"

namespace mneme::kv {

// What a command gets that needs more than the store of keys.
struct MachineCall {
  SessionId own_id;  // the id that SESSION OPEN assigns
  ReplySink& sink;
  std::string& out;  // receives the reply
};

class StateMachine {
 public:
  // The rows of the commands about sessions and shards (commands/internal.cc).
  static std::span<const CommandSpec> commands();

  // `shard`: initial shard state, which must be the same on all replicas of the group; by default the group waits for
  // mneme.begin. So must be the fields of the cache's Tuning that say so.
  explicit StateMachine(std::shared_ptr<Cache> cache, ShardState shard = {});
  StateMachine(const StateMachine&) = delete;
  StateMachine& operator=(const StateMachine&) = delete;

  // Applies the next entry, so `index` is applied() + 1. An error means that this build cannot read the payload. The
  // state is then unchanged, and the replica must stop.
  // With a lane, it executes only the next unit, and may suspend.
  Result<void> apply(LogIndex index, std::string_view payload, ReplySink& sink, Lane* lane = nullptr);
  // What the entry that apply() has begun waits for. Null: the machine is between two entries, and only then may any
  // other function read or change it.
  const std::shared_ptr<Demand>& waiting() const { return waiting_; }
  // Why it waits. A caller may ignore the last three, and call apply() again at once.
  enum class Wait : uint8_t {
    kJobs,   // of waiting()
    kTurn,   // it has worked for Tuning::turn_work, so other fibers should run
    kSpill,  // the runs in memory have outgrown their share (stored/checkpoint.h)
    kLane,   // the next unit is slow
  };
  bool waits_for(Wait reason) const { return waiting_ && wait_ == reason; }
  // An entry waits, or a read is suspended in a lane.
  bool is_busy() const { return waiting_ || table_.meter.lane() != nullptr; }
  // Of a batch whose last part is not applied yet (staging.h). No checkpoint may be taken unless this is 0.
  size_t staged_bytes() const { return staged_.bytes().size(); }
  // The work of entries, reads and their loading: so far, and since the last take_work().
  uint64_t work() const { return table_.work(); }
  Duration take_work() { return Duration(work() - std::exchange(reported_work_, work())); }
  // Tells the cache what the suspended unit takes.
  void note_unit_bytes() { table_.cache()->slow_unit_bytes = table_.journal.unit_bytes() + reply_.size(); }
  // Wants the keys that a later entry names, so that apply() will not wait for them one after the other. Null: there is
  // nothing to load.
  std::shared_ptr<Demand> look_ahead(std::string_view payload) const;
  // For EntryLimits::is_cached: the batch is unlikely to load long values here. `memory`: the budget of a unit.
  bool has_cached(std::string_view payload, uint64_t memory) const;
  // The next entry is a leader's no-op.
  void skip(LogIndex index);
  // The next entry changes the group's Raft configuration. The machine only stores the configuration, so that
  // checkpoints contain it. If the group is a shard, its epoch rises by one.
  void configure(LogIndex index, std::string_view configuration);
  const std::string& configuration() const { return configuration_; }  // empty until configure()

  const ShardState& shard() const { return shard_; }
  // The shard map; empty outside the meta group, and until the cluster is founded.
  const shard::Map& map() const { return map_; }

  struct ReadOptions {
    int64_t now_ms = 0;   // the caller's estimate of log time; ignored if the state's log time is later
    uint64_t pick = 0;    // random number for RANDOMKEY and HRANDFIELD
    size_t position = 0;  // of the command among those that share a Demand
    uint8_t database = 0;
    Lookups* lookups = nullptr;  // if not null, those of the command are added
    bool heeds_locks = true;
    uint64_t last_grant = UINT64_MAX;            // see lock_before()
    uint32_t cluster_version = kClusterVersion;  // of the batch
  };
  enum class Read : uint8_t {
    kDone,
    kExpiryDue,  // advance log time, and read again (see above)
    kWaiting,    // run the jobs of the demand, and read again
    kTooSlow,    // read again in a lane
    kLocked,     // read again after a later entry; the reply is that of the Obstacle
  };
  // Executes a command with the flag kRead and appends its reply, which counts only with kDone. The reply is an error
  // if the shard lacks the slot of a key. The caller first asks shard().accepts() whether the read reached the right
  // shard. `demand` is null at first. A command about all keys replies with the state in which it first returned
  // kWaiting. A Meter::Attempt of the caller bounds the read, or all reads of a transaction.
  Read read(const CommandSpec& spec, Args args, const ReadOptions& options, std::shared_ptr<Demand>& demand,
            std::string& out);

  LogIndex applied() const { return applied_; }
  // A hash of the state: equal states have equal digests. Takes constant time, except after a change of the shard map,
  // whose encoding is then hashed.
  uint64_t digest() const;
  // The same, but while an entry waits or a unit is suspended: the digest before that entry.
  uint64_t applied_digest() const { return progress_ ? progress_->digest : digest(); }
  size_t bytes_used() const { return table_.totals().bytes + sessions_.bytes_used(); }  // the same on all replicas
  const Table& table() const { return table_; }                                         // also has the log time
  const SessionTable& sessions() const { return sessions_; }
  const ScriptTable& scripts() const { return scripts_; }
  // Number of expired keys removed since this object was constructed; for INFO.
  const Expired& expired() const { return expired_; }

  // For flushes, loading and the jobs of a Demand (stored/).
  Table& table() { return table_; }
  SessionTable& sessions() { return sessions_; }
  ScriptTable& scripts() { return scripts_; }
  // Seals all changes, including those of the sessions and the shard map, and fills in all of `summary` but the term.
  Frozen freeze(Summary& summary);
  // Gives a new machine the state of a checkpoint, except for the sessions and the shard map. Call mark_saved() after
  // these were restored from `files`.
  void restore(const std::shared_ptr<const Summary>& summary, std::shared_ptr<const storage::Version> files);
  Result<void> restore_map(std::string_view encoded);                    // kCorrupt, kUnsupported
  Result<void> restore_loans(std::string_view encoded, uint32_t parts);  // kCorrupt
  void mark_saved();

 private:
  // How far apply() has come in an entry.
  struct Progress {
    uint64_t digest = 0;  // before the entry
    size_t keys_to_sweep = 0;
    bool has_begun = false;  // the sweep is done, and the sink has got begin()
    size_t position = 0;     // of the next unit
    EntryBudget budget;
    bool defers_client = false;  // a unit of the current client has met an obstacle
    // The rest differs between replicas.
    uint64_t unspilled_bytes = 0;  // that units have written since the last look at the runs
    uint64_t wasted_work = 0;      // in attempts of the next unit
    bool is_slow = false;          // the next unit
  };
  struct Command {
    CommandMeta meta;
    std::vector<std::string_view> args;
  };

  int64_t log_time_ms() const { return table_.log_time_ms(); }
  void set_configuration(std::string_view configuration);
  void set_shard(ShardState shard);
  bool is_stale(BatchReader reader);
  bool sweep_keys();  // false: the entry must wait
  void end_entry();
  Result<void> stage(std::string_view part);
  void drop_staged();
  void wait(Wait reason);
  // Makes the entry wait before its next unit, if there is a reason.
  bool pauses(uint64_t turn_begun);
  Demand& demand_in(std::shared_ptr<Demand>& demand) const;
  // Moves the table's misses into the demand. False: there are none.
  bool take_misses(std::shared_ptr<Demand>& demand);
  void open_session(SessionId id);
  // How far an attempt of a unit has come.
  struct Attempt {
    size_t position;  // of the unit
    bool is_kept;     // in a session, so all replicas need its replies
    bool is_heard;    // false: nobody gets its replies
    uint64_t read_work;
    size_t reply_bytes = 0;  // of its writes
  };
  // Executes the commands of the unit until the meter stops it, and consumes all of them. False: it was stopped.
  bool execute_commands(BatchReader& reader, Attempt& attempt, ReplySink& sink);
  void execute(Attempt& attempt, const MachineCall& call);  // command_
  void execute_write(const CommandSpec& spec, Attempt& attempt, std::string& out);
  void execute_read(const CommandSpec& spec, Attempt& attempt, std::string& out);
  void plan_next_attempt(bool was_stopped, uint64_t work);
  void replace_replies(std::string_view reply);
  // The functions of commands().
  void session_open(Args args, const MachineCall& call);
  void session_open_for(Args args, const MachineCall& call);
  void session_close(Args args, const MachineCall& call);
  void session_touch(Args args, const MachineCall& call);
  void map_alter(Args args, const MachineCall& call);
  Result<void> shard_begin(Args args, const MachineCall& call);
  Result<void> shard_raise(Args args, const MachineCall& call);
  Result<void> shard_divide(Args args, const MachineCall& call);
  // Makes a reply of such a function's result: OK or an error.
  template <auto function>
  void answer(Args args, const MachineCall& call);
  uint64_t map_digest() const;
  // A unit is a whole transaction, or one command outside of transactions. command_ is its first command, and `reader`
  // has read up to there. The three functions below consume the unit and return the number of its commands;
  // 0: the unit was undone, and must wait.
  size_t apply_unit(BatchReader& reader, size_t position, ReplySink& sink, Lane* lane);
  // Executes the unit and passes its replies to the sink. Appends them to `kept` if it is not null.
  size_t execute_unit(BatchReader& reader, size_t position, ReplySink& sink, Lane* lane, std::string* kept);
  // Answers the unit without executing it: from `kept`, and with `error` for commands that have no reply there.
  size_t answer_unit(BatchReader& reader, size_t position, ReplySink& sink, Execution outcome, std::string_view kept,
                     std::string_view error);
  std::string note_obstacle(const Obstacle& obstacle);  // returns its error text
  void save_loans(bool has_other_runs);
  SessionId id_at(size_t position) const;
  void reached(Probe probe) const { table_.cache()->reached(probe); }

  Table table_;
  SessionTable sessions_;
  ScriptTable scripts_;
  LogIndex applied_;
  std::string configuration_;
  uint64_t configuration_digest_ = 0;
  ShardState shard_;
  uint64_t shard_digest_ = 0;
  bool all_slots_ = false;                      // the shard has all slots, so no slot needs to be checked
  shard::Map map_;                              // empty outside the meta group
  mutable std::optional<uint64_t> map_digest_;  // cached; nullopt after a change of the map
  Expired expired_;
  std::optional<Progress> progress_;  // nothing: between two entries
  StagedBatch staged_;
  std::shared_ptr<Demand> waiting_;  // of the current unit
  Wait wait_ = Wait::kJobs;
  uint64_t reported_work_ = 0;
  bool had_values_cached_ = false;  // for the last entry with many long values; scripts do not name all their keys
  RunningUnit unit_{table_, scripts_, waiting_};
  // What the runs have of the sessions and the shard map.
  uint64_t saved_lineage_ = 0;  // Runs::lineage() of the runs that have them
  bool map_changed_ = false;
  uint64_t saved_map_bytes_ = 0;
  struct SavedLoans {
    uint64_t digest = 0;
    uint32_t parts = 0;
  } saved_loans_;
  // Kept between calls to avoid allocations:
  Prefetcher prefetcher_;           // for a long batch; the caller prefetches for short ones
  Command command_;                 // the command being applied
  std::string reply_;               // of its unit
  std::vector<size_t> reply_ends_;  // in reply_, for each command of the unit
};

}  // namespace mneme::kv
