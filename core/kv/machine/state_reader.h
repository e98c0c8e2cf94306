// Answers reads from the state as it is applied, without a log entry. The caller makes them linearizable by a read
// index (core/replica), and first asks GroupState::accepts() whether they have reached the right shard.
//
//   StateReader reader(state, {.now_ms = now_ms});   // between two entries
//   reader.read({spec, args}, demand, out);          // `demand` is null at first
//
// The caller's Meter::Attempt bounds a read, or all reads of a transaction. A read suspends only if that attempt has a
// lane.
#pragma once

#include <memory>
#include <optional>

#include "core/kv/machine/group_state.h"
#include "core/kv/rows/command.h"

namespace mneme::kv {

class Demand;

enum class ReadResult : uint8_t {
  kDone,
  // A key has expired by the caller's estimate of log time, but not by log time itself. Commit a batch without
  // commands, which advances log time, and read again.
  kExpiryDue,
  kWaiting,  // run the jobs of the demand, and read again
  kTooSlow,  // read again in a lane
  kLocked,   // read again after a later entry
  kWrites,   // the command is a write that is not idle, so it needs an entry
};

class StateReader {
 public:
  struct Options {
    int64_t now_ms = 0;  // the caller's estimate of log time; ignored if the state's log time is later
    uint32_t cluster_version = kClusterVersion;  // The version that the batch names.
    bool heeds_locks = true;
    uint64_t last_lock_id = UINT64_MAX;  // see lock_before()
    // Matters during an import, whose own scripts need the held times (core/kv/state/held_time.h).
    bool shows_true_times = true;
  };
  struct Command {
    const CommandSpec& spec;  // has the flag kRead, or may be idle (executor/idle_write.h)
    Args args;
    uint8_t database = 0;
    size_t position = 0;         // The index among the commands that share a Demand.
    uint64_t pick = 0;           // random number for RANDOMKEY and HRANDFIELD
    bool is_untouching = false;  // see CommandMeta
    // The number of the transaction that must have locked the shard. Otherwise the read is refused with kWrongShard.
    std::optional<uint64_t> lock_holder = {};
  };

  StateReader(GroupState& state, const Options& options) : state_(state), table_(state.table()), options_(options) {}

  // Appends the reply, which counts only with kDone and kLocked. A command about all keys replies with the state in
  // which it first returned kWaiting.
  ReadResult read(const Command& command, std::shared_ptr<Demand>& demand, std::string& out);
  // The refusal that the last reply stands for, if any.
  const Refusal& refusal() const { return state_.store().refusal; }
  Lookups take_lookups() { return std::exchange(lookups_, {}); }

 private:
  bool reads_true_times(const Command& command) const;
  ReadResult read_keys(const Command& command, std::shared_ptr<Demand>& demand, std::string& out);
  ReadResult list(const Command& command, std::shared_ptr<Demand>& demand, std::string& out);

  const GroupState& state_;
  Table& table_;
  const Options options_;
  Lookups lookups_;
};

}  // namespace mneme::kv
