#include "sim/store/oracles/claims/claims.h"

#include <fmt/format.h>

#include <deque>

#include "sim/store/oracles/claims/deliveries.h"
#include "sim/store/oracles/claims/durability.h"
#include "sim/store/oracles/claims/flow.h"
#include "sim/store/oracles/claims/log_time.h"
#include "sim/store/oracles/claims/recount.h"
#include "sim/store/oracles/raft_spec.h"
#include "sim/world/memory_ledger.h"

namespace mneme::sim {

namespace {

// A wrong sum stays wrong, so a node with many items is recounted less often.
constexpr WorldTime kRecountPause = 1000 * kMillisecond;
constexpr WorldTime kRecountPausePerItem = kMillisecond;

// The claims of the nodes that run on one machine.
class MachineClaims {
 public:
  MachineClaims(World& world, uint32_t number, const KvCluster& cluster, const KvDamage& damage,
                const std::function<void(Finding)>& found)
      : machine_(world.machine(number)), number_(number), cluster_(cluster), damage_(damage), found_(found) {
    machine_.disk().after_effect = [this](DiskState::Effect effect, std::string_view path) {
      check_disk([&](Durability& disk) { return disk.after_effect(effect, path); });
    };
  }
  ~MachineClaims() { machine_.disk().after_effect = nullptr; }
  MachineClaims(const MachineClaims&) = delete;
  MachineClaims& operator=(const MachineClaims&) = delete;

  // Null also after a crash: the fibers that it unwinds may still change the node.
  const node::Server* node() const { return machine_.unwinding() ? nullptr : cluster_.service(number_); }
  const env::Clock& clock() const { return machine_.process()->clock; }

  RaftObligations& obligations_of(const replica::Replica& replica) {
    note_process();
    return replicas_[{replica.group(), replica.id()}];
  }

  template <class Check>
  void check_disk(Check check) {
    const NotCounted not_counted;
    if (!node() || damage_.has_lied(number_)) return;
    note_process();
    if (const Durability::Violation wrong = check(*disk_)) report("durable claim", *wrong);
  }

  void check_queues() {
    const node::Server* server = node();
    if (!server) return;
    const size_t most = cluster_.tuning().peer_queue_bytes;
    for (const auto& link : server->peers.connections.links()) {
      const std::string queued = link->outbox.frames();
      const std::string_view frames = queued;
      if (frames.size() <= most || std::exchange(checked_queues_[link->node], frames.size()) == frames.size()) continue;
      if (const auto wrong = check_peer_queue(frames, most)) report("queue growth", *wrong);
    }
  }

  void sample() {
    check_queues();
    check_disk([](Durability& disk) { return disk.check_node(); });
    if (!node() || machine_.world().now() < recount_at_) return;
    check_disk([](const Durability& disk) { return disk.check_log(); });
    const Recount recount(*node(), Recount::kBusy);
    if (recount.finding()) found_(*recount.finding());
    recount_at_ = machine_.world().now() + kRecountPause + static_cast<int64_t>(recount.items()) * kRecountPausePerItem;
  }

  // `predicate`: a sentence without its subject.
  void report(const char* property, const std::string& predicate, GroupId group = {}) const {
    if (node()) found_({.property = property, .summary = fmt::format("n{} {}", number_, predicate), .group = group});
  }

 private:
  void note_process() {
    if (std::exchange(boots_, machine_.boots()) == machine_.boots()) return;
    const DiskTree& tree = machine_.disk().tree();
    if (std::exchange(root_, tree.find("")) != tree.find("") || damage_.has_lied(number_)) {
      obligations_ = {};
      replicas_.clear();
    }
    disk_.emplace(*node(), tree, damage_.damaged_files(number_), obligations_);
  }

  Machine& machine_;
  const uint32_t number_;
  const KvCluster& cluster_;
  const KvDamage& damage_;
  const std::function<void(Finding)>& found_;
  std::shared_ptr<Inode> root_;  // of the disk to which the obligations belong
  NodeObligations obligations_;
  std::map<std::pair<GroupId, ReplicaId>, RaftObligations> replicas_;
  uint64_t boots_ = 0;  // names the process to which `disk_` belongs
  std::optional<Durability> disk_;
  std::map<NodeId, size_t> checked_queues_;  // their sizes then
  WorldTime recount_at_ = 0;
};

// Gives each step of a replica to all its observers, and has the replica's new claims compared with the disk.
class ReplicaClaims final : public replica::RaftObserver {
 public:
  using Observers = std::array<std::unique_ptr<replica::RaftObserver>, 4>;

  ReplicaClaims(const replica::Replica& replica, MachineClaims& machine, Observers observers)
      : replica_(replica), machine_(machine), observers_(std::move(observers)) {
    machine_.check_disk([&](Durability& disk) { return disk.started(replica); });
  }

  void time_heard(const replica::LogTime& time) override { tell<&RaftObserver::time_heard>(time); }
  void receiving(const raft::Message& message, Instant now) override { tell<&RaftObserver::receiving>(message, now); }
  void read_begun(uint64_t context, Instant now) override { tell<&RaftObserver::read_begun>(context, now); }
  void ready(const raft::Ready& ready, Instant now) override { tell<&RaftObserver::ready>(ready, now); }
  void persisted(uint64_t number) override {
    tell<&RaftObserver::persisted>(number);
    has_stored_ = true;
  }
  void sending(const raft::Message& message) override {
    tell<&RaftObserver::sending>(message);
    has_sent_ = true;
  }
  void stepped() override {
    tell<&RaftObserver::stepped>();
    if (std::exchange(has_sent_, false)) machine_.check_queues();
    // In any other step, the specification allows no new claim.
    if (std::exchange(has_stored_, false)) machine_.check_disk([this](const Durability& disk) { return check(disk); });
  }

 private:
  template <auto kEvent>
  void tell(const auto&... arguments) {
    const NotCounted not_counted;
    for (const auto& observer : observers_) (observer.get()->*kEvent)(arguments...);
  }

  Durability::Violation check(const Durability& disk) {
    const raft::HardState vote = replica_.raft().status().hard_durable;
    if (std::exchange(checked_vote_, vote) != vote)
      if (auto wrong = disk.check_vote(replica_)) return wrong;
    return disk.check_entries(replica_, replica_.raft().log().persisted() <= recovered_);
  }

  const replica::Replica& replica_;
  MachineClaims& machine_;
  Observers observers_;
  const LogIndex recovered_ = replica_.raft().log().last();
  raft::HardState checked_vote_ = replica_.raft().status().hard_durable;
  bool has_stored_ = false;  // in the present step
  bool has_sent_ = false;
};

class ClusterClaims final : public KvClaims {
 public:
  ClusterClaims(World& world, const Options& options, const KvNodes& nodes, const KvCluster& cluster,
                const KvDamage& damage, std::function<void(Finding)> found)
      : options_(options), found_(std::move(found)) {
    for (uint32_t n = 1; n <= nodes.size(); ++n) machines_.emplace_back(world, n, cluster, damage, found_);
  }

  void sample() override {
    for (MachineClaims& machine : machines_) machine.sample();
  }

  std::unique_ptr<replica::RaftObserver> observer_of(const replica::Replica& replica, const raft::Config& config) {
    const auto found = std::ranges::find_if(machines_, [&](const MachineClaims& machine) {
      return machine.node() && machine.node()->storage.cache == replica.machine().table().cache();
    });
    if (found == machines_.end()) return nullptr;
    MachineClaims& machine = *found;
    const GroupId group = replica.group();
    auto reporting = [&](const char* property) {
      return [&machine, property, group](const std::string& predicate) { machine.report(property, predicate, group); };
    };
    auto broken = [this, &machine, group](std::string summary) {
      if (machine.node()) found_({.property = "raft specification", .summary = std::move(summary), .group = group});
    };
    return std::make_unique<ReplicaClaims>(
        replica, machine,
        ReplicaClaims::Observers{
            observe_deliveries(undelivered_[group], reporting("delivery")),
            raft_specification(config, RaftState::of(replica.raft()), machine.obligations_of(replica),
                               machine.clock().now(), broken),
            observe_log_time(replica, machine.clock(), sent_times_[group], reporting("log time")),
            observe_appends(static_cast<size_t>(options_[KvOption::max_append]),
                            static_cast<size_t>(options_[KvOption::max_inflight]), reporting("queue growth"))});
  }

 private:
  const Options& options_;
  const std::function<void(Finding)> found_;
  std::deque<MachineClaims> machines_;
  std::map<GroupId, SentLogTimes> sent_times_;
  std::map<GroupId, UndeliveredMessages> undelivered_;
};

}  // namespace

std::unique_ptr<KvClaims> KvClaims::observe(World& world, const Options& options, KvOracle& oracle,
                                            const KvNodes& nodes, const KvCluster& cluster, const KvDamage& damage,
                                            std::function<void(Finding)> found) {
  auto claims = std::make_unique<ClusterClaims>(world, options, nodes, cluster, damage, std::move(found));
  oracle.observe_replica = std::bind_front(&ClusterClaims::observer_of, claims.get());
  return claims;
}

}  // namespace mneme::sim
