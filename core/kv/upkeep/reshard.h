// The internal commands with which a reshard (core/shard/layout.h) seals the old shards and fills the new ones.
//
// A sealed shard refuses every read, and every batch with a command that lacks kPassesSeal. It removes no expired
// keys. So its keys stay as they are, or change only by mneme.take. A seal never times out.
//
//   mneme.seal attempt                    seals the shard. 0: it has locks, or a later seal, so the attempt fails
//   mneme.take attempt t                  the shard's log time and Store::wall_minus_log_ms(), as two i64
//   mneme.take attempt d key              deletes the key
//   mneme.take attempt f key kind expiry ...   replaces the key by its first part (commands/restore/restored_part.h)
//   mneme.take attempt m key kind expiry ...   adds a further part
//   mneme.take attempt u key kind expiry ...   the same, if the key exists and has that type; otherwise replies 0
//   mneme.take attempt x key name...      removes these fields
//   mneme.take attempt c key from to      removes the fields [from, to) of a list or stream
//   mneme.take attempt l name source      stores a loaded script, or an entry of a library
//   mneme.take attempt e sha source       stores a script of EVAL
//   mneme.settle attempt Remainder        in machine/group_commands.cc, like mneme.unseal
//
// Times are in the log time of the receiver. mneme.take is refused unless its attempt has sealed the shard, so none
// changes a shard that serves. It announces no events.
#pragma once

#include <optional>
#include <string>

#include "core/kv/locks/command_order.h"
#include "core/kv/state/session_id.h"

namespace mneme::kv {

// What the new shards must know of the old ones beside keys and scripts. Encoded as a u64, an i64 and the order.
struct Remainder {
  // The replies of sessions are kept by slot and are not copied, so all sessions up to this one count as forgotten.
  SessionId last_session;
  int64_t script_time_us = 0;  // The last time that TIME has shown, by the wall clock.
  CommandOrder order;

  std::string encoded() const;
  static std::optional<Remainder> decode(std::string_view bytes);
  // Returns false if the shards have not executed the same commands for all shards.
  [[nodiscard]] bool merge(const Remainder& other);
};

}  // namespace mneme::kv
