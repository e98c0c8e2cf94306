#include "core/service/census/census.h"

#include <fmt/format.h>

#include "core/service/json.h"
#include "core/service/reconciler.h"
#include "core/service/status.h"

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
  // All that describes this node comes before the wait for peers, so that log indexes are from nearly one moment.
  Findings findings{.status = status_json(server), .reports = {report(server)}};
  if (server.ready) {
    findings.map = map_json(server);
    findings.obstacles = server.reconciler.plan().obstacles;
    findings.asked_peers = server.map.map().cluster_version() >= kSinceClusterVersion;
  }
  if (findings.asked_peers)
    for (std::string& answer : server.peers.broadcast.ask({&kQuestion, 1}))
      findings.reports.push_back(std::move(answer));
  return findings;
}

std::string Census::report(const Server& server) {
  const Instant now = server.env.clock.now();
  const std::string status = status_json(server);
  const auto obstacle = server.health.obstacle();
  return fmt::format(
      R"({{"node":{},"status":{},"vitals":{{"release":"{}","uptime_s":{},"clients":{},"commands_per_second":{},)"
      R"("memory_bytes":{},"memory_limit_bytes":{},"disk_bytes":{},"obstacle":{}}}}})",
      server.identity.node.value, status.size() <= kMaxStatusBytes ? status : "null", MNEME_VERSION,
      (now - server.started) / 1s, server.clients.size(), server.stats.command_rate.per_second(now),
      server.memory.bytes(), server.memory.limit(),
      server.storage.activity.wal_bytes() + server.storage.files.counts().bytes,
      obstacle ? json_string(*obstacle) : "null");
}

}  // namespace mneme::node
