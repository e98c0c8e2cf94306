#include "core/service/admin/census.h"

#include "core/control/reconciler.h"
#include "core/service/admin/status.h"

namespace mneme::node {

std::shared_ptr<fiber::Promise<Census::Findings>> Census::request() {
  if (!pending_) pending_ = std::make_shared<fiber::Promise<Findings>>(requested_.scheduler());
  requested_.notify_one();
  return pending_;
}

void Census::run(Server& server) {
  for (;;) {
    requested_.wait_until([this] { return pending_ != nullptr; });
    Findings findings = take(server);
    std::exchange(pending_, nullptr)->set(std::move(findings));
  }
}

Census::Findings Census::take(Server& server) {
  // Describe this node before waiting for the peers, so that all log indexes are from nearly the same moment.
  Findings findings{.status = status_json(server), .reports = {report_json(server)}};
  if (server.local.ready) {
    findings.map = map_json(server);
    findings.obstacles = server.reconciler.plan().obstacles;
    findings.asked_peers = true;
  }
  if (findings.asked_peers)
    for (std::string& answer : server.local.peers.broadcast.ask({&kRequestTag, 1}))
      findings.reports.push_back(std::move(answer));
  return findings;
}

}  // namespace mneme::node
