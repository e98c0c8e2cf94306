// The store nodes of a kv run: starts and stops their processes, and judges why a node's process ended.
//
// A node may end by itself only for the reasons below. Every other end is a finding.
//   kIo, kNoSpace  its disk has given this process such an error. The node is started again.
//   kUnavailable   the same, after a disk call has failed with ENOMEM.
//   kCorrupt       KvDamage::excuse_for_end() has a reason. The node is lost for good.
//   kRefused       its disk was wiped, or the cluster has removed the node. The node is lost for good.
//
// Parameters of type uint32_t are machine numbers (nodes.h).
#pragma once

#include <map>

#include "core/node/node.h"
#include "sim/faults/faults.h"
#include "sim/store/cluster/damage.h"
#include "sim/store/cluster/disks/traps.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

// Has the contract of node::run_node(), for nodes outside of the simulator's process, such as the real `mneme node`.
// Must enforce Config::max_descriptors itself. The oracles see nothing of such nodes.
using ExternalNode = std::function<Result<void>(Env&, Machine&, const node::Config&, node::Ending&)>;

// They do not cover the keys that oracles choose by their slots, as key_in() does.
inline constexpr const char* kPlacementRules = "k1,list*.,text0,bank0,set,*:";

class KvCluster final : public FaultHost {
 public:
  // All references outlive the cluster.
  KvCluster(World& world, const Options& options, KvReplicas& replicas)
      : world_(world), options_(options), replicas_(replicas) {}

  const KvNodes& nodes() const { return nodes_; }
  KvDamage& damage() { return damage_; }
  fiber::Scope& scope() const { return *scope_; }  // of the world; after make_machines()

  // Adds the machines of all nodes to the world. `scope` is the world's and outlives the run; later restarts are
  // spawned in it.
  void make_machines(fiber::Scope& scope);
  // Starts the machine's node. Does nothing if the node runs, is lost or is held down, or if the machine is a spare one
  // that has not joined.
  void boot(uint32_t machine);
  // Starts a spare machine, whose node then joins the cluster.
  void join(uint32_t machine);
  // Power loss. The machine loses its disk too, and joins as a new node after `down`.
  void replace(uint32_t machine, WorldTime down, bool same_address);
  // The cluster has removed the machine's node for good. Kills the process and starts it again, as an operator might by
  // mistake; the node must then end by itself.
  void retire(uint32_t machine);
  // Power loss. The machine starts again after `down`, and its disk is as it was when the copy was taken.
  void put_back_copy(uint32_t machine, WorldTime down);
  // Kills the machine's process, and starts it again at once.
  void restart(uint32_t machine) { crash_for(machine, CrashKind::kKill, kMillisecond); }
  // Restarts the node of a founder on another port, which the node advertises.
  void change_address(uint32_t machine);
  // From its next start on, the machine's node does not play the previous release any more.
  void install_release(uint32_t machine) { servers_[machine - 1].installed_version = kClusterVersion; }
  // Crashes the machine and keeps it down until let_go().
  void hold_down(uint32_t machine);
  void let_go(uint32_t machine);
  // After this call no node is started any more.
  void stop() { stopping_ = true; }

  // Whether the machine's node has ended for good.
  bool is_lost(uint32_t machine) const { return servers_[machine - 1].lost; }
  // Whether the cluster has removed the machine's node, see retire(). A wiped machine may have a new node by now.
  bool is_retired(uint32_t machine) const { return servers_[machine - 1].retired && is_removed(machine); }
  // Whether the node runs, and if not, why: "down: <the error with which it ended>".
  std::string state(uint32_t machine) const;
  // Whether the machine runs a node that belongs to the cluster.
  bool is_serving(uint32_t machine) const;
  std::vector<uint32_t> serving() const;  // all such machines
  // Whether the machine's last process was started with the previous cluster version.
  bool runs_previous_release(uint32_t machine) const {
    return servers_[machine - 1].config.cluster_version < kClusterVersion;
  }
  // The counters of the machine's node; nothing: it does not run.
  std::optional<node::Usage> usage(uint32_t n) const {
    return servers_[n - 1].usage ? std::optional(servers_[n - 1].usage()) : std::nullopt;
  }
  // What the admin port of the machine's node sees; null: the node does not run, or is external.
  node::Server* service(uint32_t machine) const { return servers_[machine - 1].service; }
  // Whether every node keeps a connection to every other, however many nodes join.
  bool is_fully_connected() const { return fully_connected_; }
  const Tuning& tuning() const { return tuning_; }
  DiskTraps& disk_traps() { return disk_traps_; }
  const node::Config& config(uint32_t machine) const { return servers_[machine - 1].config; }

  // The run sets these before make_machines().
  Found found;
  std::function<void(uint32_t)> start_client;  // the process of a client, from 1
  ExternalNode external_node;                  // runs instead of node::run_node(), unless it is empty
  bool white_box = false;                      // as in RunHooks

  bool has_finding = false;  // the run has failed
  bool clients_work = true;  // until the audit ends them
  // By the id of each fiber that takes checkpoints and is held by a fault: its machine.
  std::map<uint64_t, uint32_t> held_checkpointers;

 private:
  friend class ClusterView;

  // FaultHost. A power loss that would reveal a hidden loss beyond the limit (damage.h) becomes a kill. stop_for()
  // kills the process if its shutdown takes too long.
  void crash(uint32_t machine, CrashKind kind) override;
  void crash_for(uint32_t machine, CrashKind kind, WorldTime down) override;
  void stop_for(uint32_t machine, WorldTime down) override;
  void crash_client_for(uint32_t client, WorldTime down) override;
  void wipe(uint32_t machine, WorldTime down) override;
  bool may_damage(uint32_t machine) const override { return damage_.may_damage(machine); }
  bool may_wipe(uint32_t machine) override { return damage_.founded() && may_damage(machine); }
  bool may_evict(uint32_t machine) const override { return !damage_.has_hidden_loss(machine); }
  bool leads(uint32_t machine) const override;
  void damaged(uint32_t machine, const std::string& path) override { damage_.damage(machine, path); }

  // What a machine runs.
  struct Server {
    node::Config config;
    bool lost = false;               // its node ended for good
    bool retired = false;            // the cluster has removed its node
    bool held = false;               // see hold_down()
    node::Ending* ending = nullptr;  // asks the running process to shut down; null: none runs
    bool asked = false;              // the running process was asked to shut down
    WorldTime down = 0;              // from that shutdown to the next start
    uint64_t disk_errors = 0;        // DiskState::errors() when the process started
    std::function<node::Usage()> usage;
    node::Server* service = nullptr;
    node::Loss loss;
    std::string last_end;                          // why its node last ended by itself
    uint32_t installed_version = kClusterVersion;  // the cluster version of its next process
  };
  void make_config(uint32_t machine);
  void boot_later(uint32_t n, WorldTime delay) {
    world_.later(*scope_, delay, [this, n] { boot(n); });
  }
  WorldTime draw_pause(uint32_t machine, uint64_t least_ms, uint64_t max_ms, uint64_t what) const;
  void ended(uint32_t machine, Result<void> result);
  // Whether the shard map says that the machine's node was removed.
  bool is_removed(uint32_t machine) const;

  World& world_;
  const Options& options_;
  KvReplicas& replicas_;
  KvNodes nodes_{options_, replicas_};
  KvDamage damage_{world_, options_, replicas_, nodes_};
  const Tuning tuning_ = tuning_of(options_);
  const bool fully_connected_ =
      options_[KvOption::link_all_up_to] >= nodes_.size() + options_["replacements"] + options_["wipes"];
  std::vector<Server> servers_{nodes_.size()};
  DiskTraps disk_traps_;
  fiber::Scope* scope_ = nullptr;
  bool stopping_ = false;
};

}  // namespace mneme::sim
