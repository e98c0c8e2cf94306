// Compares what the nodes of a kv run hold to be true with the truth, at the step that makes each claim.
//
//   property            what is compared                                                  see
//   raft specification  each step of a replica, also its restart                          ../raft_spec.h
//   delivery            each received Raft message, with the sent ones                    messages.h
//   durable claim       what counts as stored, with the disk                              durability.h
//   log time            each replica's clock, with the machine's clocks                   log_time.h
//   account             sums of bytes and counts, with the items                          recount.cc
//   resources           those items with their bounds                                     recount.cc
//   availability        the pause between two transfers of a leadership
//   queue growth        appends and the queues to peers, with their bounds                messages.h
//
// A node's obligations last as long as its disk: they end when the disk is wiped, replaced by a copy, or lies.
// Checks cause no events, so they do not change a run.

#include "sim/store/oracles/claims/durability.h"
#include "sim/store/oracles/claims/log_time.h"
#include "sim/store/oracles/claims/messages.h"
#include "sim/store/oracles/parts.h"
#include "sim/store/oracles/raft_spec.h"

namespace mneme::sim {

namespace {

// A wrong sum stays wrong, so a node with many items is recounted less often.
constexpr WorldTime kRecountPause = 1000 * kMillisecond;
constexpr WorldTime kRecountPausePerItem = kMillisecond;

// The claims of the nodes that run on one machine.
class MachineClaims : public ClusterView {
 public:
  MachineClaims(KvCluster& cluster, uint32_t n) : ClusterView(cluster), machine_(world_.machine(n)), number_(n) {
    machine_.disk().after_effect = [this](DiskState::Effect effect, std::string_view path) {
      check_disk([&](Durability& disk) { return disk.after_effect(effect, path); });
    };
  }
  ~MachineClaims() { machine_.disk().after_effect = nullptr; }
  MachineClaims(const MachineClaims&) = delete;
  MachineClaims& operator=(const MachineClaims&) = delete;

  const node::Server* node() const { return node_on(number_); }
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
    if (const Violation wrong = check(*disk_)) report("durable claim", *wrong);
  }

  void check_queues() {
    const node::Server* server = node();
    if (!server) return;
    const size_t max_bytes = cluster_.tuning().peer_queue_bytes;
    for (const auto& link : server->local.peers.connections.links()) {
      if (link->outbox.bytes() <= max_bytes) continue;
      const std::string frames = link->outbox.frames();
      size_t& checked_size = checked_queues_[link->node];
      if (checked_size == frames.size()) continue;
      checked_size = frames.size();
      if (const auto wrong = check_peer_queue(frames, max_bytes)) report("queue growth", *wrong);
    }
  }

  void sample() {
    check_queues();
    check_disk([](Durability& disk) { return disk.check_node(); });
    if (!node() || world_.now() < recount_at_) return;
    check_disk([](const Durability& disk) { return disk.check_log(); });
    const auto [finding, items] = recount(*node(), /*is_at_rest=*/false);
    if (finding) cluster_.found(*finding);
    recount_at_ = world_.now() + kRecountPause + static_cast<int64_t>(items) * kRecountPausePerItem;
  }

  // `predicate` is an error message without its subject, which is the node.
  void report(const char* property, const std::string& predicate, GroupId group = {}) const {
    if (node())
      cluster_.found({.property = property, .summary = fmt::format("n{} {}", number_, predicate), .group = group});
  }

 private:
  void note_process() {
    if (boots_ == machine_.boots()) return;
    boots_ = machine_.boots();
    const DiskTree& tree = machine_.disk().tree();
    const bool is_new_disk = root_ != tree.find("");
    root_ = tree.find("");
    if (is_new_disk || damage_.has_lied(number_)) {
      obligations_ = {};
      replicas_.clear();
    }
    disk_.emplace(*node(), tree, damage_.damaged_files(number_), obligations_);
  }

  Machine& machine_;
  const uint32_t number_;
  std::shared_ptr<Inode> root_;  // The root of the disk to which the obligations belong.
  NodeObligations obligations_;
  std::map<std::pair<GroupId, ReplicaId>, RaftObligations> replicas_;
  uint64_t boots_ = 0;  // names the process to which `disk_` belongs
  std::optional<Durability> disk_;
  std::map<NodeId, size_t> checked_queues_;  // The size of each peer's queue when it was last checked.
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
    const ReplicaId previous_transferee = transferee_;
    transferee_ = replica_.raft().status().transfer.to;
    if (!previous_transferee && transferee_) check_transfer();
    if (has_sent_) {
      has_sent_ = false;
      machine_.check_queues();
    }
    // In any other step, the specification allows no new claim.
    if (has_stored_) {
      has_stored_ = false;
      machine_.check_disk([this](const Durability& disk) { return check(disk); });
    }
  }

 private:
  template <auto kEvent>
  void tell(const auto&... arguments) {
    const NotCounted not_counted;
    for (const auto& observer : observers_) (observer.get()->*kEvent)(arguments...);
  }

  // A transfer stops writes for up to an election timeout. Only a node that is unfit or stopping may try again at once.
  void check_transfer() {
    const node::Server* node = machine_.node();
    if (node == nullptr) return;
    const auto [term, at] = std::exchange(transfer_, {replica_.raft().status().term, machine_.clock().now()});
    if (term != transfer_.first || transfer_.second - at >= 2 * node->local.config.election_timeout) return;
    if (node->local.peers.sickness.own().severity() > 0 || node->local.peers.sickness.own().lagging ||
        node->monitoring.health.not_ready_reason().value_or("").starts_with("stopping") ||
        !replica_.raft().memberships().now().votes(replica_.id()))
      return;
    machine_.report("availability", "repeats a transfer of its leadership without a pause for writes",
                    replica_.group());
  }

  Violation check(const Durability& disk) {
    const raft::HardState vote = replica_.raft().status().hard_durable;
    if (vote != checked_vote_) {
      checked_vote_ = vote;
      if (auto wrong = disk.check_vote(replica_)) return wrong;
    }
    return disk.check_entries(replica_, replica_.raft().log().persisted() <= recovered_);
  }

  const replica::Replica& replica_;
  MachineClaims& machine_;
  Observers observers_;
  const LogIndex recovered_ = replica_.raft().log().last();
  raft::HardState checked_vote_ = replica_.raft().status().hard_durable;
  bool has_stored_ = false;  // in the present step
  bool has_sent_ = false;
  ReplicaId transferee_;               // after the last step
  std::pair<Term, Instant> transfer_;  // The term and time in which the last transfer began.
};

class ClusterClaims final : public RunPart {
 public:
  ClusterClaims(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    for (uint32_t n = 1; n <= nodes_.size(); ++n) machines_.emplace_back(cluster, n);
    oracle.observe_replica = std::bind_front(&ClusterClaims::observer_of, this);
  }

  void sample() override {
    for (MachineClaims& machine : machines_) machine.sample();
  }

  std::unique_ptr<replica::RaftObserver> observer_of(const replica::Replica& replica, const raft::Config& config) {
    const auto found = std::ranges::find_if(machines_, [&](const MachineClaims& machine) {
      return machine.node() && machine.node()->local.storage.cache == replica.machine().table().cache();
    });
    if (found == machines_.end()) return nullptr;
    MachineClaims& machine = *found;
    const GroupId group = replica.group();
    auto reporting = [&](const char* property) {
      return [&machine, property, group](const std::string& predicate) { machine.report(property, predicate, group); };
    };
    auto broken = [this, &machine, group](std::string summary) {
      if (machine.node())
        cluster_.found({.property = "raft specification", .summary = std::move(summary), .group = group});
    };
    return std::make_unique<ReplicaClaims>(
        replica, machine,
        ReplicaClaims::Observers{
            std::make_unique<DeliveryObserver>(undelivered_[group], reporting("delivery")),
            raft_specification(config, RaftState::of(replica.raft()), machine.obligations_of(replica),
                               machine.clock().now(), broken),
            std::make_unique<LogTimeObserver>(replica, machine.clock(), sent_times_[group], reporting("log time")),
            std::make_unique<AppendObserver>(size_of(KvOption::max_append), size_of(KvOption::max_inflight),
                                             reporting("queue growth"))});
  }

 private:
  std::deque<MachineClaims> machines_;
  std::map<GroupId, SentLogTimes> sent_times_;
  std::map<GroupId, UndeliveredMessages> undelivered_;
};

}  // namespace

PartPtr make_claims(KvCluster& cluster, KvOracle& oracle) { return std::make_unique<ClusterClaims>(cluster, oracle); }

}  // namespace mneme::sim
