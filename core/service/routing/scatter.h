// Cuts a command whose keys are in several shards into parts, and combines their outcomes and replies.
//
// Pure. The router asks route_of() for each command. Most commands have all keys in one slot; the shard that owns it
// executes them as they are. A Scatter cuts the others:
//
//   over slots    MGET, EXISTS and TOUCH: one part per shard, which fetched_read.h validates
//   over shards   DBSIZE, KEYS, RANDOMKEY and RANGE, likewise; SCRIPT LOAD and EXISTS: one part per shard
//
// Each part is atomic, but the parts are executed at different times. A part that was certainly not executed may be
// sent again by itself.
//
// Writes of a session from before version 6 are cut, too: MSET, DEL and UNLINK into one part per slot. Each part
// carries the sequence number of the whole command, and a session finds its replies by (session, sequence, slot).
//
// By default each node answers for all shards. A cluster client that asks each master and adds up the replies then
// counts each key once per master. Mneme cannot recognise such clients: they ask for the slot map on one of their
// connections and for DBSIZE on all of them. So the operator decides: with Config::led_keyspace, commands with the flag
// kPerMaster cover only the shards whose master the node is (topology.h).
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/kv/rows/command.h"
#include "core/replica/request.h"
#include "core/shard/map.h"
#include "core/store/ids.h"
#include "core/store/limits.h"

namespace mneme::node {

enum class Spread : uint8_t {
  kSlot,             // the shard that owns Route::slot executes the command as it is; without a slot, the owner of 0
  kSlots,            // has keys in several slots, and a Scatter can cut it
  kShards,           // a Scatter cuts the command into one part per shard
  kScan,             // core/service/routing/scan.h
  kMeta,             // the meta group executes the command as it is: it is about sessions
  kAtomicOverSlots,  // must be atomic over several slots
};

struct Route {
  Spread spread = Spread::kSlot;
  uint16_t slot = kv::kNoSlot;  // slot of the first key; kNoSlot: no key

  bool operator==(const Route&) const = default;
};

// `args` passed check() as a client's command, and the state machine executes it. Allocates nothing.
[[nodiscard]] Route route_of(const kv::CommandSpec& spec, kv::Args args, const shard::SlotRules& rules);

[[nodiscard]] inline bool is_for_all_shards(const kv::CommandSpec& spec) {
  return spec.is(kv::kAllKeys) || spec.traits.gather == kv::Gather::kCursor;
}
// The outcome of the whole command. kDone: all parts are. kNotDone: no part of a write was executed, or some part of a
// read was not. Otherwise kUnknown. No part may be kPending.
[[nodiscard]] replica::Outcome whole_of(std::span<const replica::Outcome> parts, bool writes);

// Selects the shards that a command over shards covers. Empty: all shards.
using ShardFilter = std::function<bool(const shard::Shard&)>;

// The parts of one request, which must outlive them.
class Scatter {
 public:
  struct Part : replica::Request {
    using Request::Request;
    shard::SlotSet slots;  // over shards: the slots that the group had in the map
  };

  // For Spread::kSlots: one part per slot, in ascending order; with a map, one per shard.
  Scatter(replica::Request& whole, const shard::SlotRules& rules, const shard::Map* by_shard = nullptr);
  // For Spread::kShards: one part per covered shard, in ascending order of groups. The cluster must be founded.
  Scatter(replica::Request& whole, const shard::Map& map, const ShardFilter& covers = {});

  // References stay valid when parts are added.
  std::deque<Part>& parts() { return parts_; }

  // For a part over shards that was not executed, because its shard has been split. The part now is for the slots that
  // the shard still has in the newer map; new parts at the end are for the shards that got the others.
  void follow_split(size_t part, const shard::Map& map);

  // Settles the whole request, from the outcomes and replies of the parts, none of which may be kPending. The reply is
  // the first error, if there is one. `pick` selects the reply of RANDOMKEY: each shard with keys is equally likely.
  // A reply of more than `reply_bytes` becomes an error.
  void finish(uint64_t pick, size_t reply_bytes = limits::kMaxReplyBytes);

 private:
  Part& add_part();
  Result<void> gather(std::span<const std::string_view> replies, uint64_t pick, std::string& out) const;

  replica::Request& whole_;
  std::deque<Part> parts_;
  std::vector<uint32_t> part_of_key_;  // MGET: for each key, the index of its part
  uint64_t limit_ = UINT64_MAX;        // RANGE: maximum number of pairs
};

}  // namespace mneme::node
