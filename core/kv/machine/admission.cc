#include "core/kv/machine/admission.h"

#include "core/base/check.h"
#include "core/kv/replies/errors.h"
#include "core/kv/table/store.h"

namespace mneme::kv {

bool serves(const Store& store, const CommandSpec& spec, Args args) {
  // A group executes these before it is a shard. Reads need a shard, even the internal mneme.page.
  if (spec.is(kMeta) || (spec.is(kInternal) && spec.is(kWrite))) return true;
  bool served = store.shard->begun();
  for_each_key(spec, args, [&](std::string_view key) { served = served && store.serves(key); });
  return served;
}

// Calls fn(spec, args) for each command of the unit. `spec` is null for an invalid one.
template <class Fn>
void Admission::visit(Fn fn) const {
  fn(find_spec(args_), args_);
  if (ends_unit(meta_)) return;
  BatchReader reader = rest_;
  CommandMeta meta = meta_;
  for (std::vector<std::string_view> args; !ends_unit(meta); fn(find_spec(args), Args(args)))
    CHECK(reader.next(meta, args));
}

SlotUse Admission::slots() const {
  SlotUse slots;
  visit([&](const CommandSpec* spec, Args args) {
    if (spec != nullptr) slots.add(*spec, args, store_.shard->rules);
  });
  return slots;
}

// A transaction is refused as a whole if one of its commands must be. A shard does not refuse invalid commands here,
// because the state machine replies with the error that belongs to each.
Refusal Admission::check_slots() const {
  const bool is_single = !(meta_.flags & kInTransaction);
  bool all_served = true;
  bool has_lookups_here = true;
  bool may_cross = true;
  bool escalates = false;
  bool can_cross_shards = store_.rules->cross_shard_transactions;
  visit([&](const CommandSpec* spec, Args args) {
    all_served = all_served && (spec != nullptr ? serves(store_, *spec, args) : store_.shard->begun());
    if (spec != nullptr && spec->traits.find_lookup != nullptr)
      has_lookups_here &= has_all_keys(*spec, args, [this](std::string_view key) { return store_.serves(key); });
    // Each shard executes its part of a command about all keys, such as DBSIZE.
    if (is_single) may_cross = meta_.session && spec != nullptr && !spec->is(kAllKeys);
    can_cross_shards = can_cross_shards && (spec == nullptr || !(spec->is(kAllKeys) || concerns_all_keys(*spec)));
    escalates |= store_.rules->lock_escalation && spec != nullptr && needs_shard_locks(*spec, !is_single);
  });
  if (escalates && !store_.shard->slots.empty()) return {Refusal::kNeedsOtherShards};
  if (all_served && (can_cross_shards ? has_lookups_here : !may_cross)) return {};
  const SlotUse used = slots();
  const bool first_is_here =
      store_.shard->begun() && (used.slot() == kNoSlot || store_.shard->slots.contains(used.slot()));
  if (can_cross_shards && first_is_here) return {Refusal::kNeedsOtherShards};
  if (may_cross && used.several() && first_is_here) return {Refusal::kCrossSlot};
  return {all_served ? Refusal::kNone : Refusal::kWrongShard};
}

Refusal Admission::check_restore() const {
  bool waits = false;
  visit([&](const CommandSpec* spec, Args /*args*/) { waits |= spec != nullptr && waits_for_restore(*spec); });
  return {waits ? Refusal::kRestoring : Refusal::kNone};
}

Refusal Admission::check_locks() const {
  Locks& locks = store_.commits.locks;
  Refusal blocker;
  visit([&](const CommandSpec* spec, Args args) {
    if (spec != nullptr && !blocker) blocker = lock_before(store_, *spec, args);
  });
  // A reservation is of no use against a barrier or a shard lock.
  if (blocker && (blocker.number == 0 || locks.of_shard() != nullptr)) return blocker;
  visit([&](const CommandSpec* spec, Args args) {
    if (spec == nullptr || spec->is(kCommitStep)) return;
    for_each_key(*spec, args, [&](std::string_view key) {
      if (blocker)
        locks.reserve(key, kAgeOfPlainCommand, store_.log_time_ms());
      else
        locks.end_reservation(key, kAgeOfPlainCommand);
    });
  });
  return blocker;
}

}  // namespace mneme::kv
