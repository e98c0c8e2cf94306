// An incarnation (identity.h) also tells the cluster version of the release that created the data directory:
//
//   bits 63..48  a fixed mark
//        47..40  the cluster version
//        39..0   random
//
// Older releases refuse that directory, so its node supports at least this version. The shard map has all incarnations,
// so they decide the version at which a cluster is founded.
//
// Releases of version 1 drew all 64 bits. One of 2^24 such incarnations seems to have a given version, so a node's ping
// takes precedence.
#pragma once

#include <cstdint>

#include "core/store/ids.h"

namespace mneme::node {

inline Incarnation make_incarnation(uint32_t cluster_version, uint64_t random) {
  constexpr uint64_t kMark = 0x6d6e;
  constexpr uint64_t kRandomBits = (uint64_t{1} << 40) - 1;
  return Incarnation(kMark << 48 | uint64_t{cluster_version} << 40 | (random & kRandomBits));
}

// Returns the version with which the directory was created, or 0 if that is unknown or above `highest`.
inline uint32_t version_of(Incarnation incarnation, uint32_t highest) {
  uint32_t version = highest;
  while (version > 0 && incarnation != make_incarnation(version, incarnation.value)) --version;
  return version;
}

}  // namespace mneme::node
