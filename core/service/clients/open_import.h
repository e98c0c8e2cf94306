// Makes the cluster a read-only replica for its clients while `mneme import` fills it.
//
// A copy would overwrite what clients write. If the import replays writes, the keys also have held times
// (core/kv/state/held_time.h), and each write of the source must find the value that it found there.
// So from MNEME.IMPORT BEGIN to END (core/service/admin/import_commands.cc), also if the tool dies:
//   - only connections that have joined the import write;
//   - other clients get LOADING for all that could show a held time, which leaves the plain reads of one shard;
//   - no key is evicted; otherwise a later HINCRBY would recreate the key with only one of its fields.
//
// The mark of an open import is a user of the cluster that cannot log in. Like a revoked permission, the mark must hold
// on all nodes before the tool goes on, and after a restart before the node serves. Users have these guarantees
// (core/service/admin/access/replication.h), and they stay with the data in a recovery.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/kv/rows/command.h"
#include "core/shard/import_user.h"
#include "core/shard/map.h"

namespace mneme::node {

struct Client;

using shard::kImportUser;

// Returns the number of the open import, which is higher for each BEGIN, or 0 if none is open.
[[nodiscard]] uint64_t open_import(const shard::Map& map);

// Returns the error for a command that the client must not send now. `is_numbered` means that the command has a
// sequence number of a session.
[[nodiscard]] std::optional<std::string> refusal_for_import(const shard::Map& map, const Client& client,
                                                            const kv::CommandSpec& spec, kv::Args args,
                                                            bool is_numbered = false);

// The cluster's settings, but without a policy while an import is open.
[[nodiscard]] shard::Eviction eviction_in_force(const shard::Map& map);

}  // namespace mneme::node
