// The contents of the shard map: nodes, shards, replicas, and the operations that change shards.
//
// The map contains two kinds of facts:
//   - Decisions of the meta group: which nodes and shards exist, which slots a shard has, which operation comes next.
//   - Reports of the shards' groups about themselves: configuration, leader, size and load. Only a group's own Raft log
//     changes its members. The map plans such a change, and learns of it from the next report.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/shard/slot_set.h"
#include "core/store/ids.h"

namespace mneme::shard {

using OperationId = Id<struct OperationIdTag>;  // unique in the cluster, ascending from 1; 0: none

inline constexpr GroupId kMetaGroup{1};       // the group that holds the shard map; it has no slots
inline constexpr GroupId kFirstDataGroup{2};  // the first group that holds keys

// Replaces the address of a node that was silent when another node joined at the same address.
inline constexpr std::string_view kNoAddress = "none";

enum class NodeState : uint8_t {
  kJoining = 1,  // has an id, but has not started with it yet
  kUp,           // may get replicas
  kDraining,     // its replicas are moved away; it gets no new ones
  kRemoved,      // final; stays in the map, so that its id and its data directory are never accepted again
};

struct Node {
  NodeId id;
  Incarnation incarnation;  // identifies its data directory; unique
  std::string peer_address;
  std::string client_address;
  std::string rack;  // nodes of a rack may fail together; empty: not known
  NodeState state = NodeState::kJoining;
  uint64_t revision = 0;  // counts the changes of state and addresses

  bool operator==(const Node&) const = default;
};

// A replica of a shard. The generation distinguishes replicas that a node held one after the other, so a message to the
// old replica never reaches the new one.
struct Replica {
  NodeId node;
  uint32_t generation = 0;  // counted by the shard, from 1; 0: no replica

  explicit operator bool() const { return generation != 0; }
  auto operator<=>(const Replica&) const = default;
};

enum class Role : uint8_t {
  kVoter = 1,
  kLearner,
  // Only in a joint configuration:
  kIncoming,  // voter of the new configuration only
  kOutgoing,  // voter of the old configuration only
};

struct Member {
  Replica replica;
  Role role = Role::kVoter;

  bool operator==(const Member&) const = default;
};

// The members of a group: sorted by node, at most one replica per node, at least one voter.
using Configuration = std::vector<Member>;

// The member on `node`; null if there is none.
[[nodiscard]] const Member* member_on(const Configuration& configuration, NodeId node);
[[nodiscard]] bool is_joint(const Configuration& configuration);
[[nodiscard]] size_t voter_count(const Configuration& configuration);  // of a joint one: of both halves

// A report of a group's leader to the shard map.
//
// The fields up to `slots` depend only on the log that the leader has applied. Any replica that has applied the same
// log would report the same values.
struct Report {
  GroupId group;
  Epoch epoch;
  LogIndex configuration_index;  // always 0 in new reports, because the epoch now counts changes of members too
  Configuration configuration;
  uint32_t next_generation = 1;  // greater than the generation of every replica that the group ever had
  SlotSet slots;
  Term term;
  NodeId leader;        // 0: not known
  uint64_t number = 0;  // counts the leader's reports in this term
  uint64_t bytes = 0;   // size of the state machine in memory
  uint64_t writes_per_second = 0;

  bool operator==(const Report&) const = default;
};

// Whether report `a` is newer than `b`: compares epoch, configuration_index, term and number, in this order.
[[nodiscard]] bool is_newer(const Report& a, const Report& b);

enum class ActionKind : uint8_t {
  kSplit = 1,  // move the slots from `at` on to a new shard on the same nodes
  kMove,       // replace the voter on `source` by a new one on `target`
  kAdd,        // add a voter on `target`
  kRemove,     // remove the replica on `source`
  kTransfer,   // transfer leadership to the voter on `target`
};

// A change of a shard. Fields that the comment of its kind does not mention are 0.
struct Action {
  ActionKind kind = ActionKind::kTransfer;
  NodeId source;
  NodeId target;
  uint16_t at = 0;

  bool operator==(const Action&) const = default;
};

// The next step of an operation, which the shard's group carries out.
//
// Each step except kTransfer is a change in the group's log that raises the shard's epoch. The group's leader makes the
// change only while the shard is at Operation::epoch. So no step is done twice, or after another change of the shard. A
// leader that is removed transfers its leadership after the change.
enum class Step : uint8_t {
  kAddLearner = 1,  // add `target` as a learner; the next step follows when it has caught up
  kSwap,            // promote `target` and remove `source` in one joint change
  kPromote,         // make the learner `target` a voter
  kRemove,          // remove `source`
  kTransfer,        // transfer leadership to `target`
  kSplit,           // move the slots from `at` on to `child`; both shards then have the epoch after Operation::epoch
};

enum class OperationOutcome : uint8_t { kPending = 1, kDone, kAbandoned };

// The progress of a change of a shard, from BeginOperation on (command.h).
struct Operation {
  OperationId id;
  OperationId after;  // the shard's previous operation when this one was planned
  Epoch planned;      // the shard's epoch when this operation was planned
  Action action;
  Replica source;
  Replica target;               // a replica that the operation adds gets its generation here
  GroupId child;                // the group of a split child, allocated when the operation begins; otherwise 0
  Epoch epoch;                  // the epoch that the shard must have for the current step
  Step step = Step::kTransfer;  // the current step, or the last one if the operation has ended
  OperationOutcome outcome = OperationOutcome::kPending;

  bool pending() const { return outcome == OperationOutcome::kPending; }
  bool operator==(const Operation&) const = default;
};

struct Shard {
  SlotSet slots;  // empty for the meta group
  // The newest report of its group. Before the first one: values from the founding or the split that created the shard.
  // `last_report.slots` is always empty, to avoid a second copy of `slots`.
  Report last_report;
  std::optional<Operation> operation;  // the latest operation, pending or ended

  GroupId group() const { return last_report.group; }
  Epoch epoch() const { return last_report.epoch; }
  const Configuration& configuration() const { return last_report.configuration; }
  const Operation* pending() const { return operation && operation->pending() ? &*operation : nullptr; }
  OperationId last_operation() const { return operation ? operation->id : OperationId(); }
  bool operator==(const Shard&) const = default;
};

[[nodiscard]] std::string_view name_of(NodeState state);
[[nodiscard]] std::string_view name_of(Step step);
[[nodiscard]] std::string_view name_of(Role role);
[[nodiscard]] std::string_view name_of(OperationOutcome outcome);
// For messages: "shard 12", or "the shard map" for the meta group.
[[nodiscard]] std::string name_of_shard(GroupId group);
// For messages: "move n3 to n7", "split at slot 8192".
[[nodiscard]] std::string text_of(const Action& action);

// The ids that the next new node, shard and operation get. None of them ever falls.
struct NextIds {
  NodeId node{1};
  GroupId group = kFirstDataGroup;
  OperationId operation{1};

  bool operator==(const NextIds&) const = default;
  // True if none is lower than in `before`.
  bool may_follow(const NextIds& before) const {
    return node >= before.node && group >= before.group && operation >= before.operation;
  }
};

}  // namespace mneme::shard
