// Makes the client processes of a kv run from their plans, and owns the workloads that they share.
//
// Clients reach the nodes only through the Env that run() gets, so they work with real nodes, too (tests/torture).
#pragma once

#include "sim/store/clients/client.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

class KvClientFactory {
 public:
  // `timeout` limits the wait for a reply. `found` gets each wrong reply that a client notices itself. All references
  // must outlive the factory, and the factory and the plans must outlive the clients.
  KvClientFactory(World& world, const KvNodes& nodes, ClientHistory& history, Duration timeout, Found found)
      : world_(world), nodes_(nodes), history_(history), timeout_(timeout), found_(std::move(found)) {}

  // Clients are numbered from 1.
  std::unique_ptr<KvClientProcess> make(const PlannedClient& plan, uint32_t number) {
    const ClientParts parts{world_, nodes_, history_, plan, number, timeout_, found_};
    switch (plan.style) {
      case ClientStyle::kPlain:
      case ClientStyle::kRetrying:
      case ClientStyle::kSession: return make_plain(plan, number);
      case ClientStyle::kLibrary:
      case ClientStyle::kLibrarySession: return make_library_client(parts);
      default: break;
    }
    std::vector<Workload*> workloads;
    for (const ClientStyle feature : plan.style == ClientStyle::kGenerated ? plan.features : std::vector{plan.style})
      workloads.push_back(workloads_.try_emplace(feature, make_workload(feature)).first->second.get());
    return make_workload_client(parts, workloads);
  }

  // A client that speaks RESP itself, without the client library.
  std::unique_ptr<KvClient> make_plain(const PlannedClient& plan, uint32_t number) {
    return std::make_unique<KvClient>(ClientParts{world_, nodes_, history_, plan, number, timeout_, found_}, may_split);
  }

  Workloads& workloads() { return workloads_; }  // Only the workloads that have a client.

  const Options* run_options = nullptr;  // only costly clients and those with a model need them
  bool may_cross = true;                 // units may have keys of several shards, from the start
  bool may_split = true;                 // the number of shards may change
  bool may_swap = false;                 // Set if no client watches keys, so that SWAPDB is allowed.

 private:
  std::unique_ptr<Workload> make_workload(ClientStyle feature) const {
    switch (feature) {
      case ClientStyle::kKeyspace: return make_keyspace();
      case ClientStyle::kHashes: return make_hashes();
      case ClientStyle::kCollections: return make_collections(history_);
      case ClientStyle::kWorkQueue: return make_work_queue(may_cross);
      case ClientStyle::kBank: return make_bank(may_cross);
      case ClientStyle::kConsumerGroup: return make_consumer_group();
      case ClientStyle::kSubscribers: return make_subscribers(run_options, may_cross);
      case ClientStyle::kConnections: return make_connections();
      case ClientStyle::kListAppend: return make_list_append();
      case ClientStyle::kRivals: return make_rivals(run_options, may_cross);
      case ClientStyle::kOneRedis: return make_one_redis(may_cross, may_swap);
      case ClientStyle::kSearch: return make_searches(may_cross);
      case ClientStyle::kCostly: return make_costly(*run_options);
      default: return make_own_keys(feature, *run_options, may_cross);
    }
  }

  World& world_;
  const KvNodes& nodes_;
  ClientHistory& history_;
  Duration timeout_;
  Found found_;
  Workloads workloads_;
};

}  // namespace mneme::sim
