// Judges each node's memory account (core/replica/memory_account.h). The property is "memory". Simulated loads are too
// small to exhaust a node in these ways, so the rules are checked instead of their result:
//
//   transactions  The account covers the commit records of the node's open transactions.
//   scripts       The shards of a node have one copy of each source.
//   logs          The entries that the replicas keep for lagging followers have a bound together.
//   runs          While too many changes wait for a flush, at most one shard begins a long entry before a flush ends.
#include <set>

#include "core/service/server/server.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class AccountWatch final : public RunPart {
 public:
  explicit AccountWatch(KvCluster& cluster) : RunPart(cluster) {}

  void sample() override {
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      if (node_on(n) == nullptr || world_.machine(n).unwinding()) continue;
      check_transactions(n, *node_on(n));
      check_scripts(n);
      check_logs(n);
      check_runs(n, node_on(n)->local.storage);
    }
  }

 private:
  void check_transactions(uint32_t n, const node::Server& server) {
    size_t bytes = 0;
    for (const auto& replica : replicas_of(n))
      for (const auto& [id, record] : replica->machine().store().commits.records())
        if (id.coordinator == server.local.identity.node && server.router.coordinator().is_open(id))
          bytes += record->size();
    if (bytes == 0) return;
    const size_t counted =
        server.local.storage.account.statement()[std::to_underlying(replica::Consumer::kTransactions)].second;
    if (counted < bytes) report("memory", "n{} commits {} bytes across shards, but has reserved {}", n, bytes, counted);
  }

  void check_scripts(uint32_t n) {
    std::map<std::string_view, const std::string*> sources;
    for (const auto& replica : replicas_of(n))
      for (const auto& [name, script] : replica->machine().scripts().all())
        if (const std::string* first = sources.emplace(name, script.source.get()).first->second;
            first != script.source.get() && *first == *script.source)
          report("memory", "n{} has a copy of the script {} for each shard", n, name);
  }

  // A checkpoint adds to these entries, and the node trims them a moment later. So only further checkpoints count.
  void check_logs(uint32_t n) {
    constexpr uint64_t kLateCheckpoints = 5;
    const Tuning& tuning = node_on(n)->local.env.tuning;
    size_t bytes = 0;
    for (const auto& replica : replicas_of(n))
      bytes += std::max(replica->checkpointer().covered_bytes(), tuning.least_share_bytes) - tuning.least_share_bytes;
    auto& [last_bytes, changes] = long_logs_[n];
    changes = bytes <= tuning.unsaved_bytes / 3 + limits::kKiB ? 0 : changes + (bytes != last_bytes ? 1 : 0);
    last_bytes = bytes;
    if (changes > kLateCheckpoints)
      report("memory", "n{} keeps {} bytes of entries that its checkpoints cover", n, bytes);
  }

  void check_runs(uint32_t n, const replica::Storage& storage) {
    Crowding& crowding = crowdings_[n];
    const std::pair flush(uint64_t{world_.machine(n).boots()}, storage.flush_queue.ended_flushes());
    if (crowding.flush != flush || !storage.flush_queue.is_flushing()) crowding.replicas.clear();
    crowding.flush = flush;
    if (!storage.flush_queue.is_flushing()) return;
    std::set<const storage::MemoryRun*> counted;  // the child of a split shares those of its parent
    size_t shards = 0;
    size_t least_bytes = 0;  // The runs have had at least this size since the first sample.
    for (const auto& replica : replicas_of(n)) {
      const LogIndex applied = replica->machine().applied();
      const auto& runs = replica->machine().table().contents.runs;
      const auto& recent = runs.layers().recent;
      const Crowding::Replica now{replica->machine().waiting() ? applied.next() : applied,
                                  {recent.begin(), recent.end()}};
      const auto& [begun, first_runs] = crowding.replicas.try_emplace(replica->group(), now).first->second;
      // A flush frees its runs before it ends, and later entries may have made new ones.
      for (const auto& first : first_runs)
        if (const auto run = first.lock(); run && counted.insert(run.get()).second) least_bytes += run->bytes();
      const auto& log = replica->raft().log();
      bool has_long_entry = false;
      for (LogIndex index = std::max(begun.next(), log.first()); index <= std::min(applied, log.last());
           index = index.next())
        has_long_entry |= log.at(index).payload_bytes() > storage.cache->tuning().long_request_bytes;
      shards += has_long_entry ? 1 : 0;
    }
    // With a margin, because the share moves with the cache's limit.
    if (least_bytes <= storage.cache->share_of_runs() * 3 / 2)
      crowding.replicas.clear();
    else if (shards > 1)
      report("memory", "n{} applies long entries in {} shards while {} bytes of runs wait for a flush", n, shards,
             least_bytes);
  }

  struct Crowding {
    struct Replica {
      LogIndex begun;
      std::vector<std::weak_ptr<const storage::MemoryRun>> runs;
    };

    std::pair<uint64_t, uint64_t> flush;  // the process, and the flushes that it has ended
    std::map<GroupId, Replica> replicas;  // The replicas as they were when the crowding was first seen.
  };

  std::map<uint32_t, Crowding> crowdings_;  // Indexed by machine.
  // For each machine: the bytes of entries that its checkpoints cover, and how often that number has changed.
  std::map<uint32_t, std::pair<size_t, uint64_t>> long_logs_;
};

}  // namespace

PartPtr make_account_watch(KvCluster& cluster) { return std::make_unique<AccountWatch>(cluster); }

}  // namespace mneme::sim
