// Makes the client processes of a kv run from their plans, and owns the workloads that they share.
//
// Clients reach the nodes only through the Env that run() gets, so they work with real nodes, too (tests/torture).
#pragma once

#include "sim/store/clients/client.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

class KvClientFactory {
 public:
  // `timeout`: for a reply. `found` gets each wrong reply that a client notices itself. All references must outlive the
  // factory, and the factory and the plans must outlive the clients.
  KvClientFactory(World& world, const KvNodes& nodes, ClientHistory& history, Duration timeout, Found found)
      : world_(world), nodes_(nodes), history_(history), timeout_(timeout), found_(std::move(found)) {}

  // `number`: of the client, from 1.
  std::unique_ptr<KvClientProcess> make(const PlannedClient& plan, uint32_t number) {
    const ClientParts parts{world_, nodes_, history_, plan, number, timeout_, found_};
    auto client_of = [&](std::unique_ptr<Workload> unless_shared) {
      return make_workload_client(parts, *workloads_.try_emplace(plan.style, std::move(unless_shared)).first->second);
    };
    switch (plan.style) {
      case ClientStyle::kPlain:
      case ClientStyle::kRetrying:
      case ClientStyle::kSession: break;
      case ClientStyle::kLibrary:
      case ClientStyle::kLibrarySession: return make_library_client(parts);
      case ClientStyle::kHashes: return make_hash_client(parts);
      case ClientStyle::kKeyspace: return make_keyspace_client(parts);
      case ClientStyle::kTransfers: return make_transfer_client(parts);
      case ClientStyle::kCollections: return client_of(make_collections(history_));
      case ClientStyle::kWorkQueue: return client_of(make_work_queue(may_borrow));
      case ClientStyle::kBank: return client_of(make_bank(may_borrow));
      case ClientStyle::kConsumerGroup: return client_of(make_consumer_group());
      case ClientStyle::kSubscribers: return client_of(make_subscribers());
      case ClientStyle::kCaches: return client_of(make_caches());
      case ClientStyle::kFunctions: return client_of(make_functions());
      case ClientStyle::kConnections: return client_of(make_connections());
      case ClientStyle::kListAppend: return client_of(make_list_append());
      case ClientStyle::kDataTypes: return client_of(make_data_types(may_borrow));
      case ClientStyle::kCostly: return client_of(make_costly(*run_options));
    }
    return make_plain(plan, number);
  }

  // A client that speaks RESP itself, without the client library.
  std::unique_ptr<KvClient> make_plain(const PlannedClient& plan, uint32_t number) {
    return std::make_unique<KvClient>(ClientParts{world_, nodes_, history_, plan, number, timeout_, found_});
  }

  Workloads& workloads() { return workloads_; }  // those that have a client

  const Options* run_options = nullptr;  // only costly clients need them
  bool may_borrow = true;                // units may have keys of several shards, from the start

 private:
  World& world_;
  const KvNodes& nodes_;
  ClientHistory& history_;
  Duration timeout_;
  Found found_;
  Workloads workloads_;
};

}  // namespace mneme::sim
