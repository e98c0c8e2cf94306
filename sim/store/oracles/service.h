// Judges whether a cluster without faults serves its clients, and promptly (property "service"). Safety alone is not
// enough: a node that answers every write with "unknown" never gives a wrong reply.
//
// The audit. When the healed cluster is at rest, one client sends each OpKind to every shard through every
// node. The client works alone, so no other traffic wakes what should wake by itself. All commands of a visit to one
// shard through one node must succeed within lone_latency(). A visit that fails is repeated until `heal_timeout`,
// because a checkpoint or a move of the leadership may be in its way.
//
// Calm stretches. A stretch is calm from 5 s and two election timeouts after the last trouble on. Of the operations in
// calm stretches, at most a quarter may be refused, unknown or slow; BUGGIFY still causes elections then.
#pragma once

#include <optional>
#include <vector>

#include "core/shard/map.h"
#include "sim/store/clients/client.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

class KvService {
 public:
  // Both references outlive this object.
  KvService(World& world, const Options& options) : world_(world), options_(options) {}

  // The longest time for a small command in an idle cluster. Follows from the latencies of network, disks and CPUs.
  WorldTime lone_latency() const;
  // The auditor's process. kTimeout: the message names node, shard and command.
  Result<void> audit(Env& env, KvClient& auditor, const std::vector<uint32_t>& machines, const shard::Map& map);

  // Call once per heartbeat while clients work. `trouble`: a fault lasts, or a node is down.
  void sample(bool trouble);
  std::optional<Finding> judge_calm(const std::vector<OpRecord>& records) const;

 private:
  struct Stretch {
    WorldTime from;
    WorldTime to;
  };
  std::vector<PlannedOp> commands_for(const shard::SlotSet& slots) const;
  Result<void> visit(Env& env, KvClient& auditor, uint32_t machine, std::vector<PlannedOp> commands);

  World& world_;
  const Options& options_;
  uint32_t commands_ = 0;  // sent by the auditor; makes their values unique
  WorldTime troubled_at_ = 0;
  std::vector<Stretch> calm_;
};

}  // namespace mneme::sim
