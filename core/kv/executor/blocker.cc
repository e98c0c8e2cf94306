#include "core/kv/executor/blocker.h"

#include "core/kv/table/store.h"

namespace mneme::kv {

bool concerns_all_keys(const CommandSpec& spec) {
  return spec.lists() || spec.is(kNamesSlot) || spec.traits.gather == Gather::kCursor ||
         (spec.is(kAllKeys) && spec.group == "server");
}

bool needs_shard_locks(const CommandSpec& spec, bool is_in_transaction) {
  return spec.is(kOrdered) || (is_in_transaction && (spec.is(kAllKeys) || concerns_all_keys(spec)));
}

bool has_fixed_slot(std::string_view pattern) {
  const size_t open = pattern.find('{');
  const size_t close = pattern.find('}', open);
  return close != std::string_view::npos && close > open + 1 && close < pattern.find('*');
}

bool waits_for_restore(const CommandSpec& spec) {
  if (spec.is(kDuringRestore)) return false;
  if (spec.is(kInternal)) return spec.lists();
  return spec.first_key != 0 || spec.is(kScript) || concerns_all_keys(spec);
}

Refusal lock_before(const Store& store, const CommandSpec& spec, Args args, uint64_t last_lock_id) {
  const Locks& locks = store.commits.locks;
  if (spec.is(kCommitStep)) return {};
  const bool changes_keys = spec.is(kWrite) && !spec.is(kInternal) && (spec.first_key != 0 || concerns_all_keys(spec));
  if (changes_keys && locks.stops_writes(store.log_time_ms())) return {Refusal::kLocked};
  const bool sees_all_keys = concerns_all_keys(spec) || (spec.is(kAllKeys) && spec.is(kRead));
  if (const Lock* lock = locks.of_shard()) {
    // The holder may have committed, so whatever looks at keys or scripts waits.
    const bool stops = spec.first_key != 0 || spec.group == "scripting" || spec.group == "search" ||
                       (sees_all_keys ? lock->lock_id <= last_lock_id : spec.is(kAllKeys));
    return stops ? Refusal{Refusal::kLocked, lock->lock_id, 1} : Refusal();
  }
  Refusal found;
  for_each_key(spec, args, [&](std::string_view key) {
    if (const Lock* lock = found ? nullptr : locks.find(key)) found = {Refusal::kLocked, lock->lock_id};
  });
  if (found) return found;
  const bool computes_keys = spec.traits.find_lookup != nullptr && !spec.traits.find_lookup(args).empty();
  const Lock* oldest = computes_keys || sees_all_keys ? locks.oldest() : nullptr;
  if (oldest == nullptr || (oldest->lock_id > last_lock_id && !computes_keys)) return {};
  return {Refusal::kLocked, oldest->lock_id};
}

}  // namespace mneme::kv
