// Decides whether a shard can execute a command now, or whether a lock or a key of another shard stands in its way.
//
// apply() never waits for a lock. It refuses the unit, and defers the later commands of the same client in the batch.
// The client's node then waits outside the log, or coordinates a two-phase commit (core/service/routing/router.h).
#pragma once

#include <optional>
#include <string>

#include "core/kv/replies/refusal.h"
#include "core/kv/rows/command.h"

namespace mneme::kv {

class Store;

// True for commands that read or replace all keys of a shard or slot.
[[nodiscard]] bool concerns_all_keys(const CommandSpec& spec);

// True if the command is atomic over several shards only under their shard locks. Outside of a transaction, each shard
// can answer its part of a read.
[[nodiscard]] bool needs_shard_locks(const CommandSpec& spec, bool is_in_transaction);

// Whether the hash tag of a pattern of SORT decides the slot of all keys that the pattern can name.
[[nodiscard]] bool has_fixed_slot(std::string_view pattern);

// True if is_here(key) holds for all keys that the command names or computes, except those of a script.
template <class Fn>
bool has_all_keys(const CommandSpec& spec, Args args, Fn is_here) {
  bool has_all = true;
  for_each_key(spec, args, [&](std::string_view key) { has_all = has_all && is_here(key); });
  if (spec.traits.find_lookup == nullptr || spec.traits.find_lookup(args).empty()) return has_all;
  for (const std::string_view word : args.subspan(2))
    has_all = has_all && (!word.contains('*') || (has_fixed_slot(word) && is_here(word)));
  return has_all;
}

// True if a shard that is loading a backup refuses the command, because it would see or change a part of the data.
// Of the nodes' own commands, only those for SCAN count. PREPARE and LOCK refuse by themselves.
[[nodiscard]] bool waits_for_restore(const CommandSpec& spec);

// The lock or barrier that stops the command. A command about all keys ignores the locks after `last_lock_id`.
[[nodiscard]] Refusal lock_before(const Store& store, const CommandSpec& spec, Args args,
                                  uint64_t last_lock_id = UINT64_MAX);

}  // namespace mneme::kv
