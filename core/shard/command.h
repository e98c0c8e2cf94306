// The commands that change the shard map, and their encoding in the meta group's log.
//
// A command states on which version of the map it was decided, by fields such as `revision`, `from`, `epoch` or
// `after`. Map::apply refuses it if that part of the map has changed since, so a late or repeated command does no harm.
//
// Encoding, little-endian: version u8, kind u8 (the position of the type in Command, from 1), then the fields in the
// order of the struct. Strings and lists begin with a 4-byte count. Booleans and enumerations take one byte. Sets of
// slots are encoded as in slot_set.h. No bytes follow the last field.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/base/error.h"
#include "core/shard/eviction.h"
#include "core/shard/layout.h"
#include "core/shard/settings.h"
#include "core/shard/slot_rules.h"
#include "core/shard/types.h"
#include "core/store/ids.h"

namespace mneme::shard {

inline constexpr uint8_t kCommandVersion = 1;

// A node of a new cluster.
struct Founder {
  NodeId id;
  Incarnation incarnation;
  std::string peer_address;
  std::string client_address;
  std::string rack;

  bool operator==(const Founder&) const = default;
};

// Creates the map: the meta group and `shards` data groups with equally many slots. Each group gets
// `replication_factor` replicas, spread over nodes and racks. Answer: the first data group.
struct FoundCluster {
  ClusterId cluster;
  uint32_t cluster_version = 1;
  uint32_t replication_factor = 0;
  uint32_t shards = 0;
  std::vector<Founder> nodes;  // sorted by id
  SlotRules rules;
  Settings settings;

  bool operator==(const FoundCluster&) const = default;
};

// Adds a node to the cluster. Answer: its new id, or its existing id if the incarnation is known already.
struct AddNode {
  Incarnation incarnation;
  std::string peer_address;
  std::string client_address;
  std::string rack;

  bool operator==(const AddNode&) const = default;
};

// A joining node has started with its id, so its state changes to kUp.
struct NodeUp {
  NodeId node;
  Incarnation incarnation;

  bool operator==(const NodeUp&) const = default;
};

// Changes the node's state from kUp to kDraining, or back if `drain` is false.
struct DrainNode {
  NodeId node;
  uint64_t revision = 0;  // Node::revision when this was decided
  bool drain = true;

  bool operator==(const DrainNode&) const = default;
};

// Removes a node that has no replicas. It can never come back.
struct RemoveNode {
  NodeId node;

  bool operator==(const RemoveNode&) const = default;
};

// Changes the number of voters that each shard should have.
struct SetReplicationFactor {
  uint32_t from = 0;  // the current value when this was decided
  uint32_t to = 0;

  bool operator==(const SetReplicationFactor&) const = default;
};

// All nodes support cluster version `to`. The version is never lowered.
struct RaiseClusterVersion {
  uint32_t to = 0;

  bool operator==(const RaiseClusterVersion&) const = default;
};

// Begins an operation on a shard. Answer: its id, and the group of the new shard if it is a split.
struct BeginOperation {
  GroupId group;
  Epoch epoch;        // the shard's epoch when this was planned
  OperationId after;  // the shard's latest operation when this was planned; 0: none
  Action action;

  bool operator==(const BeginOperation&) const = default;
};

// The group has carried out `step`, as `report` or an earlier report shows. After the last step the operation is done.
struct AdvanceOperation {
  OperationId operation;
  Step step = Step::kTransfer;
  Report report;

  bool operator==(const AdvanceOperation&) const = default;
};

// Ends an operation whose current step was not carried out and never can be, because the epoch in `report` is greater
// than Operation::epoch. To abandon an operation, first let the group raise its epoch (mneme.raise,
// core/kv/entries/internal.h). The step kTransfer can be abandoned without that.
struct AbandonOperation {
  OperationId operation;
  Step step = Step::kTransfer;
  Report report;

  bool operator==(const AbandonOperation&) const = default;
};

// Changes the addresses of a node, or sets them to kNoAddress because another node takes over its address.
struct SetAddress {
  NodeId node;
  uint64_t revision = 0;  // Node::revision when this was decided
  std::string peer_address;
  std::string client_address;

  bool operator==(const SetAddress&) const = default;
};

struct UserEdit {
  std::string name;
  std::string rules;  // all that the user has from now on; empty: deletes the user

  bool operator==(const UserEdit&) const = default;
};

// Adds, replaces or deletes users (users.h).
struct ChangeUsers {
  uint64_t revision = 0;  // Users::revision when this was decided
  std::vector<UserEdit> edits;

  bool operator==(const ChangeUsers&) const = default;
};

// All founders must make the same first map, so they tell their racks afterwards.
struct SetRack {
  NodeId node;
  uint64_t revision = 0;  // Node::revision when this was decided
  std::string rack;

  bool operator==(const SetRack&) const = default;
};

// A backup is complete. Unix times in milliseconds.
struct NoteBackup {
  int64_t previous_ms = 0;  // Map::last_backup_ms() when this was decided
  int64_t began_ms = 0;

  bool operator==(const NoteBackup&) const = default;
};

struct SetEviction {
  uint64_t revision = 0;  // Eviction::revision when this was decided
  EvictionPolicy policy = EvictionPolicy::kNone;
  uint64_t max_data = 0;

  bool operator==(const SetEviction&) const = default;
};

// Stages the shards of a new layout (layout.h). Answer: the first of them.
struct BeginReshard {
  uint64_t attempts = 0;  // Layout::attempts when this was decided
  ReshardPlan plan;

  bool operator==(const BeginReshard&) const = default;
};

struct EndReshard {
  uint64_t attempt = 0;
  ReshardEnd end;

  bool operator==(const EndReshard&) const = default;
};

struct SetSettings {
  uint64_t revision = 0;  // Settings::revision when this was decided
  Appearance appearance = Appearance::kUndecided;
  uint32_t replicas = 0;
  uint32_t least_databases = 0;

  bool operator==(const SetSettings&) const = default;
};

// Changes the users, and sets Settings::has_passwords in the same step.
struct TakePasswords {
  ChangeUsers change;

  bool operator==(const TakePasswords&) const = default;
};

// The position of a type is its kind in the encoding, so add new types only at the end. A Report updates Shard::last.
using Command =
    std::variant<FoundCluster, AddNode, NodeUp, DrainNode, RemoveNode, SetReplicationFactor, RaiseClusterVersion,
                 BeginOperation, AdvanceOperation, AbandonOperation, Report, SetAddress, ChangeUsers, SetRack,
                 NoteBackup, SetEviction, BeginReshard, EndReshard, SetSettings, TakePasswords>;

// Whether `encoded` has the kind of a T. Does not validate the rest.
template <class T>
[[nodiscard]] bool is_command(std::string_view encoded) {
  return encoded.size() >= 2 && static_cast<uint8_t>(encoded[1]) == Command(T()).index() + 1;
}

// Appends the encoded command to `out`.
void encode(const Command& command, std::string& out);
// kUnsupported: unknown version or kind; kCorrupt: malformed; kTooLarge: exceeds a bound in limits.h.
Result<Command> decode_command(std::string_view bytes);

}  // namespace mneme::shard
