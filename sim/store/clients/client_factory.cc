#include "sim/store/clients/client_factory.h"

#include "sim/store/clients/transfer_client.h"

namespace mneme::sim {

std::unique_ptr<KvClient> KvClientFactory::make_plain(const PlannedClient& plan, uint32_t number) {
  return std::make_unique<KvClient>(ClientParts{world_, nodes_, history_, plan, number, timeout_, found_});
}

std::unique_ptr<KvClientProcess> KvClientFactory::make(const PlannedClient& plan, uint32_t number) {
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
    case ClientStyle::kTransfers: return std::make_unique<KvTransferClient>(parts);
    case ClientStyle::kCollections: return client_of(make_collections(history_));
    case ClientStyle::kWorkQueue: return client_of(make_work_queue());
    case ClientStyle::kBank: return client_of(make_bank());
    case ClientStyle::kConsumerGroup: return client_of(make_consumer_group());
    case ClientStyle::kSubscribers: return client_of(make_subscribers());
    case ClientStyle::kDataTypes: return client_of(make_data_types());
    case ClientStyle::kCostly: return client_of(make_costly(*run_options));
  }
  return make_plain(plan, number);
}

}  // namespace mneme::sim
