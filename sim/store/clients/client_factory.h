// Makes the client processes of a kv run from their plans, and owns the workloads that they share.
//
// Clients reach the nodes only through the Env that run() gets, so they work with real nodes, too (tests/torture).
#pragma once

#include <functional>
#include <memory>

#include "sim/store/clients/client.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

class KvClientFactory {
 public:
  // `timeout`: for a reply. `found` gets each wrong reply that a client notices itself. All references must outlive the
  // factory, and the factory and the plans must outlive the clients.
  KvClientFactory(World& world, const KvNodes& nodes, ClientHistory& history, Duration timeout,
                  std::function<void(Finding)> found)
      : world_(world), nodes_(nodes), history_(history), timeout_(timeout), found_(std::move(found)) {}

  // `number`: of the client, from 1.
  std::unique_ptr<KvClientProcess> make(const PlannedClient& plan, uint32_t number);
  // A client that speaks RESP itself, without the client library.
  std::unique_ptr<KvClient> make_plain(const PlannedClient& plan, uint32_t number);
  Workloads& workloads() { return workloads_; }  // those that have a client

  const Options* run_options = nullptr;  // only costly clients need them

 private:
  World& world_;
  const KvNodes& nodes_;
  ClientHistory& history_;
  Duration timeout_;
  std::function<void(Finding)> found_;
  Workloads workloads_;
};

}  // namespace mneme::sim
