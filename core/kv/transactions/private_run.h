// Runs a unit on its coordinator (core/kv/locks/two_phase_commit.h), in a table that has only copies of the fetched
// keys.
//
//   PrivateResult result = run_privately(resources, unit, fetched);
//   if (result.is_slow) ...           // run again with Pauses
//   if (result.needs_shard_locks) ... // escalate, and run again
//   if (result.wanted_answer) ...     // ask all shards or the node, add the reply to the unit, and run again
//   if (!result.wanted.empty()) ...   // lock or fetch these, and run again
//
// The result depends only on the arguments, so names that a script computes from TIME or random numbers stay the same
// from one run to the next. A run has no effect, and suspends only in its Pauses.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/commands/dump/payload.h"
#include "core/kv/effects/effects.h"
#include "core/kv/entries/batch.h"
#include "core/kv/executor/resources.h"
#include "core/kv/replies/unit_replies.h"
#include "core/kv/transactions/value_copy.h"
#include "core/shard/slot_rules.h"

namespace mneme::kv {

// A command that no copy can answer: a listing of all shards, or a script's request to the client's node.
struct OutsideCall {
  bool is_for_node = false;
  uint8_t database = 0;
  std::vector<std::string> words;
  size_t repetition = 0;  // Tells repeated calls of RANDOMKEY apart.

  auto operator<=>(const OutsideCall&) const = default;
};

struct PrivateUnit {
  struct Command {
    Args args;
    CommandMeta meta;
    std::string_view audience = {};
    bool begins_member = false;  // the earlier commands are of another client
  };

  std::vector<Command> commands;
  bool is_shared = false;  // the commands are several units, which should rather run alone than meet a limit
  uint32_t cluster_version = 0;
  uint64_t pick = 0;  // random
  Meter::Budget budget;
  size_t max_changed_bytes = SIZE_MAX;
  WantedEffects wanted_effects;
  shard::SlotRules slot_rules;
  uint64_t layout = 0;                         // The number of the layout, which SCAN cursors include.
  std::map<OutsideCall, std::string> answers;  // A listing's answer shows the keys as they were before the unit.
};

// What a transaction has gathered so far.
struct FetchedKeys {
  using Name = std::pair<std::string, uint8_t>;  // key and database

  std::map<Name, ValueCopy> values;
  std::map<std::string, std::string> scripts;  // entries of a ScriptTable
  PrepareReply clock;                          // has the times that the unit sees

  struct LockedShard {
    shard::SlotSet slots;
    int64_t shift_ms = 0;  // see ValueCopy
  };
  std::vector<LockedShard> shards;  // All shards if the transaction has escalated, and otherwise none.
};

struct PrivateResult {
  // If one of these five is set, the run is incomplete, and the members and changes below are invalid.
  std::vector<WantedPart> wanted;
  std::optional<OutsideCall> wanted_answer;
  bool needs_shard_locks = false;
  Refusal over_budget;
  bool is_slow = false;  // The run has taken Tuning::slow_work without Pauses.

  uint64_t work = 0;  // The work since the last pause.

  // What one client gets, except for its events, which are in the changes.
  struct Member {
    UnitReplies replies;
    Effects effects;
    std::vector<size_t> message_ends;  // for each command, the number of messages up to its end
  };
  std::vector<Member> members;
  std::map<std::string, std::string> changes;  // The encoded changes of each key (changes.h).
  std::vector<ShardCommand> shard_commands;    // Each shard executes these before it applies `changes`.
  size_t bytes = 0;                            // The size of the changes, commands and replies.

  bool is_complete() const {
    return wanted.empty() && !wanted_answer && !needs_shard_locks && !over_budget && !is_slow;
  }
};

// Callbacks that act like the methods of a Lane (core/kv/costs/lane.h). Only one unit of a node may be suspended at a
// time.
struct Pauses {
  std::function<void(uint64_t work)> pause;  // Receives the work since the last pause.
  std::function<void()> throw_if_cancelled;
};

[[nodiscard]] PrivateResult run_privately(const Resources& resources, const PrivateUnit& unit,
                                          const FetchedKeys& fetched, const Pauses* pauses = nullptr);

}  // namespace mneme::kv
