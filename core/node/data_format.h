// The format of a data directory as a whole: which groups its log has, and what they hold. The files in it have
// versions of their own, which say how to read their bytes.
//
//   1  never released: group 1 has all keys, and its replicas have generation 0. There is no file `map`.
//   2  releases 3ccb7c5 and 764077c: group 1 has the shard map, and each shard is a group of its own. Every replica has
//      a generation from 1 on.
//   3  the log has an anchor (core/wal/anchor.h), and the identity has a second copy. A node adds both to a directory
//      of format 2 at its first start, and then writes the new format into the identity.
//   4  release 0bb4e8c: a checkpoint is a manifest, and the keys are in the files under `sorted`. A node converts each
//      checkpoint when it first loads it (core/replica/checkpoint_store.h).
//   5  the files may have pages (core/kv/stored/page_format.h). Nothing is converted at the start.
//
// The file `identity` names the format. In format 1, and in format 2 as 3ccb7c5 wrote it, that field is 0.
//
// Every later release opens every released format with all its data. To introduce a format: add a line here, convert
// the earlier ones, and add a directory under tests/golden/data (tests/unit/node/golden_test.cc writes it).
#pragma once

#include "core/cluster/identity.h"
#include "core/env/env.h"

namespace mneme::node {

inline constexpr uint32_t kFirstFormatWithAnchor = 3;
inline constexpr uint32_t kFirstFormatWithManifests = 4;

// Checks a directory whose identity names no format and that has no file `map`. kUnsupported: it has format 1.
// Recovers the log, which changes nothing that the build that wrote it needs. Suspends.
Result<void> check_data_format(Env& env, const Identity& identity, size_t segment_bytes);

}  // namespace mneme::node
