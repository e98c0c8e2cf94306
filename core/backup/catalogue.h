// The format of a backup, versions 1 to 3. From version 2 on, the files may have pages. A backup is a folder:
//
//   catalogue              names everything else; replacing it is the one step from an old backup to a new one
//   sorted/group-G-N       sorted files (core/storage/format.h), as the nodes have them. N is a hash of the file's
//                          identity and bytes, so a later backup finds the files that it need not copy
//   catalogue.tmp, sorted/incoming, LOCK      of a running or interrupted backup; readers ignore them
//
// The catalogue. Integers are little-endian, and a string is a 4-byte length and the bytes.
//
//   offset size
//        0    8  magic "MNEMEBAK"
//        8    8  XXH3 of all later bytes
//       16    4  format version
//       20    8  id of the cluster
//       28    8  Unix time in milliseconds when the backup began
//       36    4  number of shards. Each: group u64, the node that it was copied from u64, and as a string its
//                manifest (core/kv/stored/manifest.h), with the numbers that the files have in this folder
//             4  number of users. Each: a line of ACL LIST, as a string
//   from version 2 on, and not for the first generation of a place without --keep or --keep-for:
//             8  number of this generation
//             4  generations to keep; 0: they are kept by their age
//             4  number of earlier generations, newest first. Each: as a string, a catalogue without earlier ones
//   only in version 3, which a place has if it keeps its generations by their age:
//             8  milliseconds for which generations are kept (retention.h); 0: the default
//
// Each hash slot belongs to exactly one shard.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "core/base/time.h"
#include "core/env/disk.h"
#include "core/kv/stored/manifest.h"

namespace mneme::backup {

inline constexpr char kCatalogueFile[] = "catalogue";
inline constexpr uint32_t kFormatVersion = 3;
inline constexpr size_t kMaxCatalogueBytes = 256 * limits::kMiB;  // five million files
inline constexpr uint32_t kMaxGenerations = 100;

struct SavedShard {
  GroupId group;
  NodeId node;
  kv::Manifest manifest;  // its summary has the log index and the slots
};

struct Catalogue {
  ClusterId cluster;
  WallTime began;
  std::vector<SavedShard> shards;
  std::vector<std::string> users;
  uint64_t generation = 1;
  uint32_t keep = 0;                 // The number of generations to keep; 0 keeps them by their age.
  std::vector<std::string> earlier;  // encoded, because a decoded generation may take megabytes
  int64_t keep_for_ms = 0;           // unless 0, it decides instead of `keep`

  // Returns for how long generations are kept, or 0 if `keep` decides.
  int64_t period_ms() const;
  // Makes this catalogue the generation after `before`, and thins the earlier ones. Inherits `keep` and `keep_for_ms`
  // from `before` where they are 0. Fails with kCorrupt.
  Result<void> follow(const Catalogue& before);
  // Visits the generations from the oldest to this one, until an error. Fails with kCorrupt if one is damaged.
  Result<void> visit_generations(const std::function<Result<void>(const Catalogue&)>& visitor) const;
  // Returns one generation without its earlier ones; 0 means this one. Fails with kInvalid if it is not kept.
  Result<Catalogue> only_generation(uint64_t number) const;
  // Returns the newest generation whose moment() is not after `time`, or 0 if there is none.
  Result<uint64_t> generation_at(WallTime time) const;
  Result<std::map<uint64_t, storage::FileInfo>> kept_files() const;  // The files of all generations, keyed by number.

  // The next seven are about this generation alone.
  WallTime moment() const;   // The generation has no write after this time, which is somewhat after `began`.
  size_t databases() const;  // Counts the databases up to the highest one with keys.
  uint64_t id() const;       // differs between backups; from 1 to INT64_MAX
  uint64_t keys() const;
  const SavedShard& shard_of(uint16_t slot) const;
  std::vector<storage::FileInfo> files() const;  // each once, although the halves of a split share files
  uint64_t bytes() const;                        // The total size of files().
  // Fails with kCorrupt if the backup was taken before a restore into its cluster had ended, which release 0bb4e8c
  // allows.
  Result<void> check_complete() const;

  std::string encode() const;
  // Fails with kCorrupt, or with kUnsupported if a later release has written the catalogue.
  static Result<Catalogue> decode(std::string_view bytes);
  // Fails like decode(), or with kNotFound if the folder has no catalogue. Suspends.
  static Result<Catalogue> read(env::Disk& disk);
};

// Removes a shard's slots from `missing`. Returns false, and changes nothing, if the shard has no slot, or one that is
// not missing.
[[nodiscard]] bool cover_slots(shard::SlotSet& missing, const shard::SlotSet& slots);

}  // namespace mneme::backup
