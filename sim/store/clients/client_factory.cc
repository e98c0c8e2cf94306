#include "sim/store/clients/client_factory.h"

#include "sim/store/clients/hash_client.h"
#include "sim/store/clients/keyspace_client.h"
#include "sim/store/clients/library_client.h"
#include "sim/store/clients/transfer_client.h"
#include "sim/store/clients/workloads/workload_client.h"

namespace mneme::sim {

std::unique_ptr<KvClient> KvClientFactory::make_plain(const PlannedClient& plan, uint32_t number) {
  return std::make_unique<KvClient>(
      world_, history_, plan, number, nodes_.size(), [this](uint32_t node) { return nodes_.address(node); }, timeout_);
}

std::unique_ptr<KvClientProcess> KvClientFactory::make(const PlannedClient& plan, uint32_t number) {
  auto nodes = [this] {
    std::vector<env::Address> addresses;
    for (uint32_t n = 1; n <= nodes_.size(); ++n) addresses.push_back(nodes_.address(n));
    return addresses;
  };
  auto reporter = [this](const char* property) {
    return [=, this](std::string wrong) { found_({property, std::move(wrong)}); };
  };
  auto client_of = [&](std::unique_ptr<Workload> unless_shared) {
    Workload& workload = *workloads_.try_emplace(plan.style, std::move(unless_shared)).first->second;
    return std::make_unique<KvWorkloadClient>(world_, nodes_, workload, plan, number, timeout_,
                                              reporter(workload.property()));
  };
  switch (plan.style) {
    case ClientStyle::kPlain:
    case ClientStyle::kRetrying:
    case ClientStyle::kSession: break;
    case ClientStyle::kLibrary:
    case ClientStyle::kLibrarySession:
      return std::make_unique<KvLibraryClient>(world_, history_, plan, number, std::move(nodes), timeout_,
                                               reporter("service"));
    case ClientStyle::kHashes:
    case ClientStyle::kKeyspace: {
      auto options = [=, this, factor = plan.timeout_factor] {
        return client::Options{.seeds = nodes(),
                               .sessions = number % 2 == 0,
                               .timeout = timeout_ * factor,
                               .connect_timeout = timeout_,
                               .silence = timeout_};
      };
      if (plan.style == ClientStyle::kHashes)
        return std::make_unique<KvHashClient>(world_, plan, number, options, reporter("hashes"));
      return std::make_unique<KvKeyspaceClient>(world_, plan, number, options, reporter("keyspace"));
    }
    case ClientStyle::kTransfers:
      return std::make_unique<KvTransferClient>(world_, plan, number, std::move(nodes), timeout_,
                                                reporter("conservation"));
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
