// Examines the cluster of a kv run after its faults have ended.
//
// The option `audit` says how far; each step includes those before it:
//   reads    A majority, and then the whole cluster, answers reads of a few keys.
//   service  The cluster comes to rest without clients (oracles/rest.h), serves a lone client (oracles/service.h), and
//            comes to rest again. Finally every written key is read, and each workload audits its data.
//   restart  Before those reads all machines lose power, so that what is on their disks is judged, too.
//
// Two options add to `service`:
//   audit_operations  The cluster carries out each kind of operation (operation_audit.h), first with all nodes and
//                     then without one. That node then changes its address.
//   audit_views       All nodes describe the cluster correctly (views.h, monitor.h). The client library writes with a
//                     session. A key that nobody reads is removed after its expiry. Then the logs stop growing.
//
// All methods suspend, and run in a fiber of the world.
#pragma once

#include <set>

#include "sim/store/clients/player.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/oracles/oracle.h"
#include "sim/store/oracles/progress.h"
#include "sim/store/oracles/rest.h"
#include "sim/store/oracles/service.h"

namespace mneme::sim {

class KvAudit {
 public:
  // All references outlive the audit.
  struct Parts {
    World& world;
    const Options& options;
    const Plan& plan;
    const KvOracle& oracle;
    const KvNodes& nodes;
    const KvDamage& damage;
    KvCluster& cluster;
    const KvProgress& progress;
    const KvRest& rest;
    KvService& service;
    Machine& machine;   // the auditor's
    KvClient& auditor;  // its operations are part of the history
    const Workloads& workloads;
    fiber::Scope& scope;  // of the world
    bool white_box;
    const std::optional<Finding>& finding;  // the run's first; the audit stops when there is one
    std::function<void(Finding)> found;
  };
  explicit KvAudit(Parts parts);

  // The step `reads`, while only `machines` (bit n: machine n) are up. `after`: for messages, such as "everything was
  // healed". Returns false if the run is over, because the cluster cannot answer.
  bool read_keys(std::string_view after, uint64_t machines = ~uint64_t{0});
  // Demands that blocked clients wake when they get work. The clients have finished their plans, and still run.
  void release_clients() { check_workloads(&Workload::release); }
  // The other steps. All clients must have ended.
  void examine();

 private:
  bool settle();
  bool excuses_standstill();
  bool check_service();
  bool check_operations();
  void restart();
  bool check_workloads(Result<void> (Workload::*check)(Turn&, Workload::Machines));
  bool check_views();
  Result<void> check_library(Env& env) const;
  bool has_key(uint32_t machine, const replica::Replica& replica, std::string_view key) const;
  Result<void> check_expiry(KvPlayer& player) const;
  void check_silence();
  Result<void> run_on(Machine& machine, Machine::Program program);
  bool with_player(std::string property, const std::function<Result<void>(KvPlayer&)>& check);
  bool holds(std::string property, const Result<void>& result);

  const Parts run_;
  std::set<uint32_t> keys_;  // that read_keys() reads
  uint32_t turns_ = 0;       // of the auditor in workloads
};

}  // namespace mneme::sim
