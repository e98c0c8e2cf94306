// Gathers the state of all nodes over the connections between nodes, for the status page and MNEME.CENSUS.
//
//   const auto findings = server.monitoring.census.request();
//   show(findings->wait());   // with a deadline: the promise is never set if the node ends first
//
// The report of a node is a JSON object:
//
//   node     its id
//   status   its MNEME.STATUS (core/service/admin/status.h); null if that exceeds kMaxStatusBytes
//   vitals   release, uptime_s, clients, commands_per_second, memory_bytes, memory_limit_bytes (0: none), disk_bytes,
//            obstacle (core/service/monitoring/health.h; null: the node is ready)
//
// MNEME.CENSUS replies with a JSON object that has asked_peers and reports, as in Findings.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/fiber/sync.h"
#include "core/store/limits.h"

namespace mneme::node {

class Census {
 public:
  static constexpr char kRequestTag = 'C';  // The tag of the Broadcast request. The answer is the report.
  static constexpr size_t kMaxStatusBytes = limits::kMiB;  // Limited because Raft's messages wait behind a report.

  struct Findings {
    std::string status;                  // this node's MNEME.STATUS
    std::string map;                     // This node's MNEME.MAP; empty while it starts.
    bool asked_peers = false;            // False while the node starts.
    std::vector<std::string> reports;    // This node's report, then those of the peers that have answered.
    std::vector<std::string> obstacles;  // The reasons why the planner cannot proceed (core/shard/planner.h).
  };

  explicit Census(fiber::Scheduler& scheduler) : requested_(scheduler) {}

  // Does not suspend, so the caller may outlive the node. Requests that overlap share their findings.
  std::shared_ptr<fiber::Promise<Findings>> request();
  // Serves requests until the fiber is cancelled. `take` gathers the findings, and may suspend.
  void run(const std::function<Findings()>& take);

 private:
  fiber::Condition requested_;
  std::shared_ptr<fiber::Promise<Findings>> pending_;  // Null if no request waits.
};

}  // namespace mneme::node
