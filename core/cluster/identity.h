// The durable identity of a node: the incarnation of its data directory, and its cluster.
//
// A data directory gets a random incarnation when it is created. To found a cluster, every node in the list first
// learns the incarnations of all others, from them or from a member. The cluster id is the hash of all (node id,
// incarnation) pairs, the number of shards, the replication factor and the placement rules. From then on a node accepts
// only nodes with the known incarnations. If a node's disk is wiped and the node starts again with the same flags, it
// has another incarnation. The members refuse it, so it never votes, and the cluster cannot lose acknowledged writes
// through it.
//
// File `identity`, always replaced as a whole, and then its second copy `identity-copy`. Version 1, little-endian:
//
//   offset size
//        0    8  magic "MNEMEID\0"
//        8    4  format version (1)
//       12    4  state: 0 founding, 1 member
//       16    8  node id
//       24    8  incarnation
//       32    8  cluster id; 0 while founding
//       40    4  number n of members; 0 while founding, and of a node that joined later
//       44    4  format of the data directory (data_format.h); 0: written before this field existed
//       48  16n  members: node id, incarnation; ascending
//     48+16n  8  XXH3 of everything before
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "core/env/disk.h"
#include "core/store/ids.h"

namespace mneme::node {

inline constexpr uint32_t kDataFormat = 5;  // see data_format.h

struct Identity {
  NodeId node;
  Incarnation incarnation;
  ClusterId cluster;                                    // 0: not a member of a cluster yet
  std::vector<std::pair<NodeId, Incarnation>> members;  // the founders; empty on a node that joined later
  uint32_t data_format = kDataFormat;                   // at most kDataFormat

  bool founded() const { return static_cast<bool>(cluster); }
  // 0: `id` is not among `members`.
  Incarnation incarnation_of(NodeId id) const;
};

struct Config;

// The id of the cluster that `members` found with this configuration.
[[nodiscard]] ClusterId cluster_id_of(const std::vector<std::pair<NodeId, Incarnation>>& members, const Config& config);

[[nodiscard]] Bytes encode(const Identity& identity);
// kCorrupt: damaged. kUnsupported: written by a newer release.
[[nodiscard]] Result<Identity> decode_identity(ByteView bytes);

// Reads the file, or its copy if the file is missing or damaged. kNotFound: there is neither. kCorrupt: neither is
// valid, which only an operator can repair. Suspends.
Result<Identity> load_identity(env::Disk& disk);
// True if the file and its copy both have this identity. Suspends.
bool is_saved(env::Disk& disk, const Identity& identity);
Result<void> save_identity(env::Disk& disk, const Identity& identity);

}  // namespace mneme::node
