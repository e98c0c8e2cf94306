// Applies the entries of a group's log to its state (group_state.h).
//
//   machine.apply(index, payload, sink);     // a batch of commands (batch.h); the sink gets the replies
//   machine.configure(index, configuration); // a configuration entry
//   machine.skip(index);                     // a leader's no-op
//
// Keys that are not in memory. No function suspends, unless it gets a lane. If a unit (a command or a transaction)
// needs something from the files, apply() undoes the unit and returns; waiting() then says what is lacking
// (table/demand.h). The caller has that loaded, and calls apply() with the same entry again, which continues with that
// unit.
//
// Costly entries. apply() also returns, with waiting() set, for the reasons that Wait names. These are choices of one
// replica.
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
// CLOSE. The meta group begins with an empty set of slots, so it never executes commands on keys. unit_applier.h says
// which commands a shard refuses. A batch that was routed before its slots last changed is refused as a whole, and so
// is one that meets the seal of a reshard.
//
// Shard map. The machine of the meta group also holds the shard map (core/shard/map.h), which only mneme.alter changes.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/chance.h"
#include "core/base/error.h"
#include "core/kv/entries/staging.h"
#include "core/kv/executor/resources.h"
#include "core/kv/machine/group_state.h"
#include "core/kv/machine/prefetcher.h"
#include "core/kv/machine/reply_sink.h"
#include "core/kv/machine/state_saver.h"
#include "core/store/ids.h"

namespace mneme::kv {

class UnitApplier;

class StateMachine : public GroupState {
 public:
  // `shard`: the initial state; by default the group waits for mneme.begin. All replicas of the group need the same,
  // and the same values in the fields of Tuning that are not Local.
  explicit StateMachine(const Resources& resources, ShardState shard = {});
  ~StateMachine();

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
    kSpill,  // the runs in memory have outgrown their share (checkpoint.h)
    kLane,   // the next unit is slow
  };
  bool waits_for(Wait reason) const { return waiting_ && wait_ == reason; }
  // An entry waits, or a read is suspended in a lane.
  bool is_busy() const { return waiting_ || store().meter.lane() != nullptr; }
  // Of a batch whose last part is not applied yet (staging.h). No checkpoint may be taken unless this is 0.
  size_t staged_bytes() const { return staged_.bytes().size(); }
  // The work of entries, reads and their loading: so far, and since the last take_work().
  uint64_t work() const { return store().work(); }
  Duration take_work() { return Duration(work() - std::exchange(reported_work_, work())); }
  // Tells the cache what the suspended unit takes.
  void note_unit_bytes();
  // For EntryLimits::is_cached: the batch is unlikely to load long values here. `memory`: the budget of a unit.
  bool has_cached(std::string_view payload, uint64_t memory) const;
  // The next entry is a leader's no-op.
  void skip(LogIndex index);
  // The next entry changes the group's Raft configuration. The machine only stores the configuration, so that
  // checkpoints contain it. If the group is a shard, its epoch rises by one.
  void configure(LogIndex index, std::string_view configuration);

  // While an entry waits or a unit is suspended: the digest before that entry. Otherwise digest().
  uint64_t applied_digest() const { return progress_ ? progress_->digest : digest(); }
  // Number of expired keys removed since this object was constructed; for INFO.
  const Expired& expired() const;
  const Resources& resources() const { return resources_; }

  StateSaver saver{*this};

 private:
  // How far apply() has come in an entry.
  struct Progress {
    uint64_t digest = 0;  // before the entry
    size_t keys_to_sweep = 0;
    bool has_begun = false;  // the sweep is done, and the sink has got begin()
  };

  Result<void> stage(std::string_view part);
  void drop_staged();
  void begin_entry(LogIndex index, const BatchReader& reader);
  bool sweep_keys(ReplySink& sink);  // false: the entry must wait
  bool is_stale(const BatchReader& batch) const;
  void apply_units(BatchReader& reader, bool is_long, ReplySink& sink, Lane* lane);
  // Makes the entry wait before its next unit, if there is a reason.
  bool pauses(uint64_t turn_begun);
  void wait(Wait reason);
  void end_entry();
  void reached(Probe probe) const { resources_.cache->reached(probe); }

  const Resources resources_;
  std::optional<Progress> progress_;  // nothing: between two entries
  StagedBatch staged_;
  std::shared_ptr<Demand> waiting_;  // of the current unit
  Wait wait_ = Wait::kJobs;
  uint64_t reported_work_ = 0;
  const std::unique_ptr<UnitApplier> units_;
  Prefetcher prefetcher_;  // for a long batch; the caller prefetches for short ones
};

}  // namespace mneme::kv
