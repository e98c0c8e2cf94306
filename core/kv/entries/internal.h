// Internal commands, which only nodes may send to a group's state machine: their arguments, encodings and replies.
//
//   mneme.begin epoch slots   Makes the group a shard with these slots. Fails if the group is a shard already or holds
//                             data. A further word has the placement rules, if there are any, and another one the
//                             seal of a staged shard.
//   mneme.unseal attempt      Removes the seal of that reshard (upkeep/reshard.h).
//   mneme.raise epoch         Raises the shard's epoch by one if the shard is at `epoch`. An operation that requires
//                             `epoch` can then never be carried out.
//   mneme.divide request      Splits the shard: moves some of its slots and their keys to a new one (SplitRequest).
//   mneme.alter command       Applies a command (core/shard/command.h) to the shard map. Sent to the meta group.
//   mneme.convert key         Makes a flat collection paged, which WATCH sees as a change. From cluster version 4 on.
//   mneme.open owner          SESSION OPEN for a user other than `default`. Sent to the meta group.
//   mneme.touch session       Marks the session as used, or fails if it is unknown. Sent to the meta group, where all
//                             sessions are opened.
//
// These commands write, so they travel in batches through the log. Numbers are encoded in 8 bytes, little-endian. The
// reply is +OK, an encoded shard::Answer (mneme.alter), or an error (put_failure).
//
// The only internal commands that read are mneme.page and mneme.scan (commands/keyspace.cc). A group that is not a
// shard refuses them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/kv/rows/text.h"
#include "core/shard/command.h"
#include "core/shard/map.h"
#include "core/shard/slot_set.h"
#include "core/shard/types.h"
#include "core/store/ids.h"

namespace mneme::kv {

// Asks a shard at epoch `epoch` to give its slots from `at` on to a new shard, the split child, on the same nodes.
// Fails at any other epoch. After the split both shards are at epoch `epoch` + 1.
//
// Encoding: version u8, epoch u64, at u16, child u64, operation u64, configuration as a 4-byte length and bytes.
struct SplitRequest {
  Epoch epoch;
  uint16_t at = 0;
  GroupId child;
  shard::OperationId operation;  // the split's operation in the shard map; ignored by the state machine
  std::string configuration;     // first Raft configuration of the child, encoded as for StateMachine::configure()

  bool operator==(const SplitRequest&) const = default;

  std::string encode() const;
  // kUnsupported: another version; kCorrupt: malformed; kInvalid: `at` is not a slot, or `child` is 0.
  static Result<SplitRequest> decode(std::string_view bytes);
};

// The arguments of mneme.begin, unseal, raise, alter, divide, touch and open, including the name.
std::vector<std::string> begin_command(Epoch epoch, const shard::SlotSet& slots, const shard::SlotRules& rules = {},
                                       uint64_t seal = 0);
std::vector<std::string> unseal_command(uint64_t attempt);
std::vector<std::string> raise_command(Epoch epoch);
std::vector<std::string> map_command(const shard::Command& command);
// The encoded command of mneme.alter; nothing if `args` is another command.
std::optional<std::string_view> map_command_of(Args args);
// Applies the mneme.alter commands of a batch to `map`, a copy of a shard map. Shows the effect of unapplied entries.
void change_map(shard::Map& map, std::string_view payload);
std::vector<std::string> split_command(const SplitRequest& request);
std::vector<std::string> touch_command(SessionId session);
std::vector<std::string> open_command(uint64_t owner);

// kCorrupt unless `bytes` is exactly one encoded number, or one encoded set of slots.
Result<uint64_t> decode_number(std::string_view bytes);
Result<shard::SlotSet> decode_slots(std::string_view bytes);

// Encoded as three numbers: node, operation and group. decode_answer() returns kCorrupt for anything else.
std::string encode_answer(const shard::Answer& answer);
Result<shard::Answer> decode_answer(std::string_view bytes);

// Appends an error reply: a prefix for the error's code, then its message, such as "INVALID there is no slot 20000".
//
// The prefix is REFUSED, NOTFOUND, INVALID, EXISTS, TOOLARGE or UNAVAILABLE, and ERR for all other codes. Line breaks
// in the message, which may quote input, become blanks.
void put_failure(std::string& out, const Error& error);

}  // namespace mneme::kv
