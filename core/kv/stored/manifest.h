// A manifest: the content of a checkpoint file. It has a Summary, and names the sorted files with everything else.
//
// Format, versions 5 to 7; integers are little-endian. The file is one block:
//
//   offset size
//        0    4  length of the payload
//        4    4  0
//        8    8  XXH3 of the payload; its seed is the XXH3 of 16 zero bytes and the block's first 8 bytes
//       16       the payload:
//
//        0    8  magic "MNEMECKP"
//        8    4  format version
//       12    4  length of the placement rules; 0 before version 6
//       16    8  applied index
//       24    8  term of the entry at that index
//       32    8  log time, milliseconds
//       40    8  number of keys
//       48    8  number of sessions
//       56    8  digest of the state
//       64       the Raft configuration: a 4-byte length, then the bytes
//             8  the shard's epoch; 0: the shard has not begun
//             8  the epoch at which its slots last changed
//             8  highest id of a removed session; 0: none
//             8  wall clock minus log time, milliseconds, signed
//             8  length of the shard map; 0: none
//                the shard's slots, as encoded by core/shard/slot_set.h
//   from here on only from version 5 on:
//          6x 8  owner, version base, generations, first expiry, entry bytes, longest value (summary.h)
//             4  number of totals. Each: database u8, slot u16, digest u64; then as varints keys, bytes,
//                entry bytes, expiring keys, and the lower and upper 64 bits of the sum of their expiries; in
//                version 6 and later also the number of timed hashes
//             4  number of runs, newest first. Each: its first key with a 4-byte length, and the number of its
//                files u32. Each file: group, number, identity, bytes and hash, 8 bytes each
//   from version 6 on, which is written if the runs may have pages, or if one of the first two is not empty or 0:
//                the placement rules, as text (core/shard/slot_rules.h)
//             8  the last time that a script has seen, microseconds of log time
//             8  longest entry
//             4  number of values that RENAME has moved. Each: generation u64, database u8, present slot u16
//   the rest is optional, and in varints:
//                number of scripts; the spaces of 16 databases (core/kv/state/spaces.h), or of 256 in version 7, which
//                is written once a further database was flushed or swapped; index of the last SWAPDB number of
//                creations (core/kv/stored/watch_history.h). Each: its index minus the one before, hash u32
//   only if a backup was restored into the shard:
//            25  the mark (core/kv/stored/restore_mark.h): attempt, backup, wall clock minus log time; phase u8:
//                0 ended, 1 open, 2 open and loading
//
// Versions 1 to 4 begin with the same block, and have the whole state in further blocks (old_checkpoint.h). So each
// release sees which version a checkpoint has.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/kv/stored/summary.h"
#include "core/storage/version.h"
#include "core/store/limits.h"

namespace mneme::kv {

inline constexpr std::string_view kCheckpointMagic = "MNEMECKP";
inline constexpr uint32_t kManifestVersion = 5;  // Earlier versions are whole checkpoints, not manifests.
inline constexpr uint32_t kManifestVersionWithPages = 6;
inline constexpr uint32_t kManifestVersionWithManyDatabases = 7;
inline constexpr size_t kBlockHeadBytes = 16;
// Enough for 100,000 files, and all slots of all databases.
inline constexpr size_t kMaxManifestBytes = 192 * limits::kMiB;

struct Manifest {
  uint32_t version = kManifestVersion;  // below kManifestVersion: only the first part of the summary is filled in
  Summary summary;
  std::vector<storage::RunInfo> runs;
};

[[nodiscard]] inline uint32_t manifest_version_of(const Summary& summary) {
  if (summary.spaces.size() > limits::kDatabases) return kManifestVersionWithManyDatabases;
  return summary.has_pages || summary.script_time_us != 0 || !summary.shard.rules.empty() ? kManifestVersionWithPages
                                                                                          : kManifestVersion;
}
[[nodiscard]] std::string encode_manifest(const Summary& summary, const std::vector<storage::RunInfo>& runs);
// `bytes` is a checkpoint file, or for an old version at least its first block. Fails with kCorrupt, or with
// kUnsupported if a later release has written the file.
Result<Manifest> decode_manifest(std::string_view bytes);

// The checksum of a block. `head` begins with the block's first 8 bytes. In a manifest, the two numbers are 0.
[[nodiscard]] uint64_t block_checksum(uint64_t identity, uint64_t number, std::string_view head,
                                      std::string_view payload);

}  // namespace mneme::kv
