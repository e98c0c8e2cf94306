// The slots and the epoch of a shard, as decided by the log of its group.
//
// The epoch rises by one with every change of the shard's slots or replicas. Requests are routed by slots only, so
// `slots_epoch` tells whether one reached the right shard: a request that was routed at `slots_epoch` or later did.
#pragma once

#include <string>

#include "core/shard/slot_rules.h"
#include "core/shard/slot_set.h"
#include "core/store/ids.h"

namespace mneme::kv {

struct ShardState {
  Epoch epoch;             // 0: the group is not a shard yet
  Epoch slots_epoch;       // epoch at which the slots last changed; at most `epoch`
  shard::SlotSet slots;    // empty before the shard has begun, and always in the meta group
  shard::SlotRules rules;  // of the cluster; none before the shard has begun

  bool operator==(const ShardState&) const = default;

  bool begun() const { return static_cast<bool>(epoch); }
  // Whether a request that was routed at the epoch `routed` reached the right shard.
  bool accepts(Epoch routed) const { return begun() && routed >= slots_epoch; }
  // The state of a store's only shard: all slots, epoch 1.
  static ShardState whole() { return {Epoch(1), Epoch(1), shard::SlotSet::all()}; }
  // Whether the fields are consistent; checked when a state is decoded.
  bool valid() const { return begun() ? slots_epoch && slots_epoch <= epoch : !slots_epoch && slots.empty(); }
};

}  // namespace mneme::kv
