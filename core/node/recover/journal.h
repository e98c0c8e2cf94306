// The file `recovery` holds the whole state of a data directory after a recovery (recover.h), except for the sorted
// files. It exists while the directory is being switched to the new cluster, and no node starts meanwhile.
//
// Format; integers are little-endian, and each text or list begins with a 4-byte count:
//
//   magic "MNEMERCV", version u32 (1)
//   the identity and the shard map, as texts
//   the manifests. Each: group u64, text
//   the report, in the order of the fields in report.h. Booleans and verdicts take one byte, slots two. The list
//     `dropped` is absent if it is empty
//   XXH3 of everything before
//
// Functions that take a disk or an Env suspend.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/cluster/identity.h"
#include "core/env/env.h"
#include "core/node/recover/report.h"

namespace mneme::node::recover {

inline constexpr uint32_t kNewGeneration = 1;  // The generation of all replicas of the new cluster.

struct Journal {
  Identity identity;
  std::string map;                           // encoded
  std::map<GroupId, std::string> manifests;  // The encoded manifests of this node's replicas.
  Report report;                             // the same in all directories
};

[[nodiscard]] std::string encode_journal(const Journal& journal);
// Fails with kCorrupt, or with kUnsupported if another release wrote the journal.
Result<Journal> decode_journal(std::string_view bytes);

Result<void> save_journal(env::Disk& disk, const Journal& journal);
// Returns nullopt if the directory has no journal.
Result<std::optional<Journal>> load_journal(env::Disk& disk);
// Fails with kInvalid if the directory has a journal.
Result<void> refuse_if_interrupted(env::Disk& disk);

// Replaces the log, the checkpoints, the shard map and the identity, and then removes the journal. Reads none of them,
// so it can be repeated after a crash at any point. The node removes unused sorted files when it starts.
Result<void> apply_journal(Env& env, const Journal& journal, size_t segment_bytes);

}  // namespace mneme::node::recover
