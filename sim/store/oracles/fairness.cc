// Checks the measures by which a costly client or a busy replica does not keep other clients waiting (property
// "fairness"). Each saves about a second, which is less than availability.cc must allow for elections. With T for the
// election timeout:
//
//   - A client whose unit has held its shard for long sends nothing right afterwards.
//   - A write to a former leader does not wait for 2 T while its node's log has the outcome. Nor does a read wait for a
//     reply that the leader has dropped.
//   - The cache has room for the largest collection in use.
//   - In a cluster of this release, no transaction runs without a budget, not even right after the founding.
#include "core/service/server/server.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class Fairness final : public RunPart {
 public:
  Fairness(KvFaults& faults, KvOracle& oracle) : RunPart(faults.cluster()), faults_(faults) {
    oracle.before_sending.emplace_back(std::bind_front(&Fairness::sending, this));
  }

  void sample() override {
    if (faults_.holds_over_at() == world_.now()) batches_.clear();
    std::erase_if(batches_, [this](const auto& one) { return is_old(one.second); });
    for (auto& [connection, batch] : batches_) {
      node::Server* node = node_of(batch);
      if (node == nullptr) continue;
      note_work(*node, batch);
      const Instant seen_at = std::exchange(batch.seen_at, node->local.env.clock.now());
      const replica::Call* call = node->local.replicas.forwards().find(batch.origin);
      const char* why = call == nullptr ? nullptr : why_needless(*node, *call);
      if (why == nullptr)
        batch.needless_wait = {};
      else if (!is_held(batch.origin.node))
        batch.needless_wait += std::min(batch.seen_at - seen_at, duration_of(KvOption::heartbeat));
      if (batch.needless_wait > Duration(2 * timeout_))
        report("fairness", "n{} lets a client of group {} wait, although {}", batch.origin.node, call->group, why);
    }
    for (uint32_t n = 1; n <= nodes_.size() && options_[KvOption::memory] != 0; ++n) check_cache(n);
  }

  void applied(GroupId group, const raft::Entry& entry) override {
    if (entry.kind != raft::EntryKind::kData) return;
    if (world_.now() < time_of(KvOption::request_timeout) / 2) check_budget(entry);
    for (auto& [connection, batch] : batches_) {
      if (batch.costly_in != group || node_of(batch) == nullptr) continue;
      const replica::Replica* replica = node_of(batch)->local.replicas.find(group);
      if (replica == nullptr || is_at_work(*replica, batch)) continue;
      batch.costly_in = {};
      batch.pause_until = world_.now() + std::min((world_.now() - batch.sent_at) / kWorkPerPause, timeout_ / 2);
    }
  }

 private:
  static constexpr int kWorkPerPause = 12;  // twice what the store aims at

  // The last batch of a client's connection.
  struct Batch {
    kv::Origin origin;
    WorldTime sent_at = 0;
    std::optional<uint64_t> first_work = {};  // The replica's work when it was first seen at this batch.
    GroupId costly_in = {};                   // The group in which the batch is costly, until it is applied.
    WorldTime pause_until = 0;
    Instant seen_at = {};  // The time of the last sample, on the clock of the batch's node.
    Duration needless_wait = {};
  };

  bool is_old(const Batch& batch) const {
    return world_.now() - batch.sent_at > time_of(KvOption::request_timeout) * 9 / 10;
  }

  node::Server* node_of(const Batch& batch) const {
    const uint32_t n = nodes_.machine_of(batch.origin.node);
    return n == 0 ? nullptr : node_on(n);
  }

  void sending(uint64_t connection, const kv::Origin& origin) {
    const Batch before = std::exchange(batches_[connection], {origin, world_.now()});
    if (world_.now() < before.pause_until && !is_old(before) && faults_.others_over_at() < before.sent_at)
      report("fairness", "n{} sends a client's next batch right after its costly one", origin.node);
  }

  static bool is_at_work(const replica::Replica& replica, const Batch& batch) {
    const LogIndex index = replica.machine().applied().next();
    const raft::EntryLog& log = replica.raft().log();
    return replica.machine().waiting() != nullptr && index >= log.first() && index <= log.last() &&
           log.at(index).kind == raft::EntryKind::kData &&
           kv::BatchReader::open(*log.at(index).payload)->header().origin == batch.origin;
  }

  // Followers skip reads, so only the work of a leader counts.
  void note_work(node::Server& node, Batch& batch) const {
    batch.costly_in = {};
    for (const auto& [group, replica] : node.local.replicas.all()) {
      if (!is_at_work(*replica, batch) || replica->raft().status().role != raft::Role::kLeader ||
          !replica->proposer().has_proposals())
        continue;
      if (!batch.first_work) batch.first_work = replica->machine().work();
      if (replica->machine().work() - *batch.first_work > cluster_.tuning().entry_work) batch.costly_in = group;
    }
  }

  bool is_held(NodeId node) const { return world_.machine(nodes_.machine_of(node)).cpu().held_until() > world_.now(); }

  // Returns why the forwarded call need not wait, or null if it has a reason to wait.
  const char* why_needless(node::Server& node, const replica::Call& call) const {
    if (const replica::Replica* replica = node.local.replicas.find(call.group);
        replica != nullptr && call.bound_to_term) {
      const raft::EntryLog& log = replica->raft().log();
      if (log.term_at(std::min(replica->raft().status().commit, log.persisted())) > call.forwarded_at)
        return "its log has the outcome of the write";
    }
    // TCP may need seconds to recover from a fault.
    if (call.writes || faults_.over_at() != 0 || nodes_.machine_of(call.forwarded_to) == 0) return nullptr;
    const auto leader = cluster_.usage(nodes_.machine_of(call.forwarded_to));
    return leader && leader->forwards_served == 0 && leader->peer_queue_bytes == 0 ? "no node works on its read"
                                                                                   : nullptr;
  }

  // A node clears its note of the largest value when it sets the limit for the next period.
  void check_cache(uint32_t n) {
    if (node_on(n) == nullptr) return;
    const kv::Cache& cache = *node_on(n)->local.storage.cache;
    const size_t used = std::exchange(largest_used_[{n, world_.machine(n).boots()}], cache.largest_used);
    const size_t needed =
        std::min({used * 9 / 4, cluster_.config(n).max_memory_bytes / 2, cluster_.tuning().cache_bytes});
    if (cache.largest_used < used && cache.limit < needed)
      report("fairness", "n{} has a cache of {} bytes while a value of {} bytes is in use", n, cache.limit, used);
  }

  void check_budget(const raft::Entry& entry) const {
    auto batch = kv::BatchReader::open(*entry.payload);
    if (options_[KvOption::old_entries] != 0 || batch->header().rules().unit_budgets) return;
    kv::CommandMeta meta;
    for (std::vector<std::string_view> args; batch->next(meta, args);)
      if ((meta.flags & kv::kInTransaction) != 0)
        report("fairness", "the transaction in entry {} has no budget", entry.index);
  }

  const KvFaults& faults_;
  const WorldTime timeout_ = time_of(KvOption::election_timeout);
  std::map<uint64_t, Batch> batches_;  // Indexed by connection.
  // The value at the last sample, indexed by machine and process.
  std::map<std::pair<uint32_t, uint64_t>, size_t> largest_used_;
};

}  // namespace

PartPtr make_fairness(KvFaults& faults, KvOracle& oracle) { return std::make_unique<Fairness>(faults, oracle); }

}  // namespace mneme::sim
