// The operator of a kv run: a process on a machine of its own that carries out planned operations by the MNEME commands
// of core/service/operator.cc.
//
// The operator reads the shard map from the meta group's log, and sends each command to a random node. If the node does
// not answer or is not able to, the operator asks another one; a refusal is final. Several operations may run at once
// and get in each other's way, as those of two operators would.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "sim/store/faults/faults.h"
#include "sim/store/plan/options.h"

namespace mneme::sim {

class KvOperator {
 public:
  // All references outlive this object. `number`: the operator's machine.
  KvOperator(World& world, const KvNodes& nodes, KvCluster& cluster, const KvShape& shape, const Options& options,
             uint32_t number);

  // Runs as the operator's process. Returns only when it is cancelled.
  Result<void> run(Env& env);
  // Starts an operation. Does not suspend; may be called from outside the process.
  void begin(const PlannedOperation& operation);
  // After this call no operation begins, and no command is sent again.
  void end() { ended_ = true; }

 private:
  void perform(Env& env, const PlannedOperation& operation);
  void split(Env& env, const PlannedOperation& operation);
  void change_replicas(Env& env, const PlannedOperation& operation);
  void drain(Env& env, const PlannedOperation& operation);
  void remove(Env& env, const PlannedOperation& operation);
  void replace(Env& env, const PlannedOperation& operation);
  // Moves all replicas off the node, to `successor` if that is given, and has the cluster forget the node. False: the
  // run ended first.
  bool empty_and_forget(Env& env, NodeId node, NodeId successor);
  const shard::Shard* pick_shard(const PlannedOperation& operation, bool data_only) const;
  // Sends the command to random nodes until one gives a final answer. Returns the reply in RESP; empty: there was none
  // after several attempts. `first`: the machine to begin with; 0: any.
  std::string ask(Env& env, const std::vector<std::string>& command, uint32_t first = 0);
  // Sends the command to one node.
  Result<std::string> ask(Env& env, uint32_t node, const std::vector<std::string>& command);

  World& world_;
  const KvNodes& nodes_;
  KvCluster& cluster_;
  const KvShape& shape_;
  const Options& options_;
  uint32_t number_;
  bool ended_ = false;
  std::deque<PlannedOperation> to_do_;
  fiber::Condition wanted_;
};

}  // namespace mneme::sim
