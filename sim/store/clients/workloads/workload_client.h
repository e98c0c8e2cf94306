// A simulated client that runs a workload (workload.h).
//
// Of a planned operation only the time counts; its other fields seed the workload's draws. About half of the operations
// go to Workload::attend(), unless a few such calls are under way, and the others to Workload::act().
#pragma once

#include <functional>

#include "sim/store/clients/client_process.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

class KvWorkloadClient final : public KvClientProcess {
 public:
  // `number`: of the client, from 1. `timeout`: for a reply. All references must outlive the client.
  KvWorkloadClient(World& world, const KvNodes& nodes, Workload& workload, const PlannedClient& plan, uint32_t number,
                   Duration timeout, std::function<void(std::string)> report_violation)
      : world_(world),
        nodes_(nodes),
        workload_(workload),
        plan_(plan),
        number_(number),
        timeout_(timeout),
        report_violation_(std::move(report_violation)) {}

  // Returns only when no operation is blocked any more.
  Result<void> run(Env& env) override;
  bool finished() const override { return next_ == plan_.operations.size(); }

 private:
  // Reports the error if it is a violation.
  bool succeeded(const Result<void>& result) const;

  World& world_;
  const KvNodes& nodes_;
  Workload& workload_;
  const PlannedClient& plan_;
  uint32_t number_;
  Duration timeout_;
  std::function<void(std::string)> report_violation_;
  size_t next_ = 0;  // index in plan_.operations
};

}  // namespace mneme::sim
