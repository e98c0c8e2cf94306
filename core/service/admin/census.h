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
//            obstacle (core/service/admin/health.h; null: the node is ready)
//
// MNEME.CENSUS replies with a JSON object that has asked_peers and reports, as in Findings.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/fiber/sync.h"
#include "core/store/limits.h"

namespace mneme::node {

struct Server;

class Census {
 public:
  static constexpr char kQuestion = 'C';                   // for Broadcast; the answer is the report
  static constexpr size_t kMaxStatusBytes = limits::kMiB;  // because Raft's messages wait behind a report

  struct Findings {
    std::string status;                  // this node's MNEME.STATUS
    std::string map;                     // its MNEME.MAP; empty while it starts
    bool asked_peers = false;            // false: the node starts
    std::vector<std::string> reports;    // of this node, and then of the peers that have answered
    std::vector<std::string> obstacles;  // the planner's (core/shard/planner.h)
  };

  explicit Census(fiber::Scheduler& scheduler) : requested_(scheduler) {}

  // Does not suspend, so the caller may outlive the node. Requests that overlap share their findings.
  std::shared_ptr<fiber::Promise<Findings>> request();
  // Serves requests until the fiber is cancelled.
  void run(Server& server);

  // Suspends for at most two election timeouts.
  static Findings take(Server& server);

 private:
  fiber::Condition requested_;
  std::shared_ptr<fiber::Promise<Findings>> pending_;  // null: no request waits
};

}  // namespace mneme::node
