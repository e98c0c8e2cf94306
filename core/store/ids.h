// A separate type for each kind of number, so that the compiler rejects a term where a log index is expected.
#pragma once

#include <compare>
#include <cstdint>

namespace mneme {

template <class Tag>
struct Id {
  uint64_t value = 0;

  constexpr Id() = default;
  constexpr explicit Id(uint64_t v) : value(v) {}
  constexpr auto operator<=>(const Id&) const = default;
  constexpr explicit operator bool() const { return value != 0; }
  constexpr Id next() const { return Id(value + 1); }
  constexpr Id prev() const { return Id(value - 1); }
};

using NodeId = Id<struct NodeIdTag>;        // a node of a cluster; from 1, never reused; 0: none
using ClusterId = Id<struct ClusterIdTag>;  // a hash of the founding nodes and their incarnations; 0: not founded yet
using Incarnation = Id<struct IncarnationTag>;  // random, drawn when a node's data directory is created; 0: none
using GroupId = Id<struct GroupIdTag>;          // a Raft group; from 1; group 1 is the meta group
using Term = Id<struct TermTag>;                // a Raft term; 0 before the first election
using LogIndex = Id<struct LogIndexTag>;        // a position in a group's Raft log; from 1; 0: before the first entry
using SessionId = Id<struct SessionIdTag>;      // a client session; 0: none
using Epoch = Id<struct EpochTag>;              // the version of a shard's slots and replicas

// One replica of a group: its node, and a generation that tells replicas on the same node apart.
//
// Each replica that is added to a group gets a higher generation than all before it, so no ReplicaId is ever reused.
// The first replicas of a group have generation 1, or 0 in data of releases up to 0.1.0.
struct ReplicaId {
  uint64_t value = 0;  // the generation in the upper 32 bits, the node in the lower; 0: none

  constexpr ReplicaId() = default;
  constexpr explicit ReplicaId(uint64_t v) : value(v) {}
  constexpr explicit ReplicaId(NodeId node, uint32_t generation = 0)
      : value(uint64_t{generation} << 32 | (node.value & UINT32_MAX)) {}
  constexpr auto operator<=>(const ReplicaId&) const = default;
  constexpr explicit operator bool() const { return value != 0; }
  constexpr NodeId node() const { return NodeId(value & UINT32_MAX); }
  constexpr uint32_t generation() const { return static_cast<uint32_t>(value >> 32); }
};

}  // namespace mneme
