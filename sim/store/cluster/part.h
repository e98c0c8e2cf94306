// The bases of everything that acts on the cluster of a kv run, or judges it.
//
// A new oracle or actor is one class that derives from RunPart, and one line in the list of run.cc.
#pragma once

#include "core/service/server/server.h"
#include "sim/run/run.h"
#include "sim/store/cluster/cluster.h"
#include "sim/world/network.h"

namespace mneme::sim {

// Gives a class its references to the cluster, which outlives it. Parameters named `n` are machines (nodes.h).
class ClusterView {
 public:
  explicit ClusterView(KvCluster& cluster) : cluster_(cluster) {}

 protected:
  // The value of an option; the first two take one in milliseconds.
  WorldTime time_of(auto option) const { return options_[option] * kMillisecond; }
  Duration duration_of(auto option) const { return Duration(time_of(option)); }
  size_t size_of(auto option) const { return static_cast<size_t>(options_[option]); }
  // One of 1 to `count`. The result depends only on the seed and on `what`.
  uint32_t pick(uint64_t count, uint64_t what) const {
    return static_cast<uint32_t>(world_.fate().between(1, count, Choice::kMachine, 0, 0, what));
  }
  // The nodes of the shard map that fit.
  std::vector<NodeId> nodes_where(const std::function<bool(const shard::Node&)>& fits) const {
    std::vector<NodeId> some;
    for (const auto& [id, node] : map_.nodes())
      if (fits(node)) some.push_back(id);
    return some;
  }
  // Whether the machine of the node runs it.
  bool serves(NodeId id) const { return nodes_.machine_of(id) != 0 && cluster_.is_serving(nodes_.machine_of(id)); }
  auto replicas_of(uint32_t n) const { return replicas_.replicas_on(nodes_.id(n)); }
  // The node's server. Null also after a crash, because the fibers that the crash unwinds may still change the node.
  node::Server* node_on(uint32_t n) const { return world_.machine(n).unwinding() ? nullptr : cluster_.service(n); }

  // Fails the run. Only the first finding counts.
  template <class... Args>
  void report(const char* property, fmt::format_string<Args...> summary, Args&&... args) const {
    cluster_.found({property, fmt::format(summary, std::forward<Args>(args)...)});
  }
  void report_error(const char* property, const Result<void>& result) const {
    if (!result) report(property, "{}", result.error().message);
  }

  KvCluster& cluster_;
  World& world_ = cluster_.world_;
  const Options& options_ = cluster_.options_;
  const KvReplicas& replicas_ = cluster_.replicas_;
  const KvShape& shape_ = replicas_.shape();
  const shard::Map& map_ = shape_.map();  // The map according to the meta group's log.
  const KvNodes& nodes_ = cluster_.nodes_;
  const KvDamage& damage_ = cluster_.damage_;
};

// The run calls the first seven methods in this order. Those between begin() and end() may suspend, and are left out
// after a finding.
class RunPart : public ClusterView {
 public:
  using ClusterView::ClusterView;
  virtual ~RunPart() = default;

  virtual void begin() {}          // the machines exist, and no node has started
  virtual void during_faults() {}  // Cancelled when the faults end.
  virtual void before_healing() {}
  virtual void after_healing() {}  // only if the cluster answers again
  virtual void after_audit() {}
  virtual void after_cluster() {}  // all processes have ended
  virtual void end() {}            // outside of the world, also after a finding
  // These cause no events, so they do not change a run.
  virtual void sample() {}  // Called once in each heartbeat interval, while no fiber of a node runs.
  virtual void applied(GroupId /*group*/, const raft::Entry& /*entry*/) {}  // Called for any replica.
  virtual void explain(RunResult& /*failure*/) const {}                     // adds to RunResult::cause

 protected:
  // Starts a process on a new machine. If it ends with kCorrupt, the run fails.
  void start(std::string name, Machine::Program program) {
    world_.add_machine(std::move(name), {}).boot(cluster_.scope(), std::move(program), [this](const Result<void>& end) {
      if (is_corrupt(end)) report_error("replies", end);
    });
  }
};
using PartPtr = std::unique_ptr<RunPart>;

// A part whose process runs the tasks that faults post to it, each in a fiber of its own.
class ErrandRunner : public RunPart {
 public:
  using RunPart::RunPart;

 protected:
  // Callable from outside the process.
  void post(Machine::Program errand) {
    errands_.push_back(std::move(errand));
    posted_.notify_one();
  }
  // The program of the part's process. Ends with the first error of a task.
  Result<void> run_errands(Env& env) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      for (;; posted_.wait())
        for (Machine::Program& each : std::exchange(errands_, {}))
          scope.spawn("errand", [&env, errand = std::move(each)]() mutable { return errand(env); });
    });
  }

 private:
  std::vector<Machine::Program> errands_;
  fiber::Condition posted_{world_.scheduler()};
};

}  // namespace mneme::sim
