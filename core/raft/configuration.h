// The configuration of a Raft group: which replicas are its members, and how membership may change.
//
// A log entry of kind kConfig carries a configuration. A replica uses the newest configuration in its log, committed or
// not. If that entry is truncated, the previous configuration is in force again.
//
// Learners receive the log but do not vote, so they are added and removed in one step. A change of voters takes two
// steps, with a joint configuration between (Raft section 6, thesis 4.3): there every decision needs a majority of the
// new voters and a majority of the old, outgoing ones. For example, replica 4.1 (node 4, generation 1) replaces 3:
//
//   voters 1,2,3
//   voters 1,2,3 learners 4.1        Change{.add = {4.1}}
//   voters 1,2,4.1 outgoing 1,2,3    Change{.promote = {4.1}, .remove = {3}}, when 4.1 has caught up
//   voters 1,2,4.1                   appended by the leader when the joint configuration is committed
//
// Format of the payload, version 1; integers little-endian:
//
//   offset size
//        0    1  version, 1
//        1    3  reserved, 0
//        4    4  generation (see Configuration)
//        8    6  number of voters, of outgoing voters and of learners, 2 bytes each
//       14       ids of the voters, the outgoing voters and the learners, 8 bytes each, each list ascending
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/store/ids.h"

namespace mneme::raft {

// Each list is sorted and has no duplicates. A learner is in no other list.
struct Configuration {
  std::vector<ReplicaId> voters;
  std::vector<ReplicaId> outgoing;  // joint configuration: the old voters; otherwise empty
  std::vector<ReplicaId> learners;
  uint32_t generation = 0;  // the highest generation (core/store/ids.h) of all replicas that were ever members

  bool joint() const { return !outgoing.empty(); }
  bool votes(ReplicaId id) const;  // is in `voters` or `outgoing`
  bool learns(ReplicaId id) const;
  bool has(ReplicaId id) const { return votes(id) || learns(id); }
  std::vector<ReplicaId> electorate() const;  // `voters` and `outgoing`
  std::vector<ReplicaId> members() const;     // the electorate and the learners
  // The group's member on `node`, or 0. A node has at most one.
  ReplicaId on(NodeId node) const;
  bool operator==(const Configuration&) const = default;
};

// One request to change the membership. It either adds and removes learners, or changes voters, not both.
struct Change {
  // New learners, on nodes that have no member. The caller must never have used their generations before, not even in a
  // change that failed: a replica with that id may exist.
  std::vector<ReplicaId> add;
  std::vector<ReplicaId> promote;  // learners that become voters
  std::vector<ReplicaId> remove;   // learners or voters
};

// The configuration that `change` leads to; a joint one if voters change. kInvalid: the change is not possible; the
// error message says why.
Result<Configuration> after_change(const Configuration& now, const Change& change);
// The configuration that follows `joint`.
Configuration leave_joint(const Configuration& joint);
// The first configuration of a split child: replicas of generation 1 on the nodes of `parent`, which is not joint.
Configuration first_of_child(const Configuration& parent);
// Why `to` must not directly follow `from` in a log; nullopt if it may.
std::optional<std::string> illegal_step(const Configuration& from, const Configuration& to);

std::string encode(const Configuration& configuration);
// kUnsupported: a version of a newer build. kCorrupt: malformed, or without voters.
Result<Configuration> decode_configuration(std::string_view payload);

}  // namespace mneme::raft
