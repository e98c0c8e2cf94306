#include "cmd/store/deploy/systemd.h"

#include <fmt/format.h>
#include <systemd/sd-daemon.h>

#include <cstdlib>
#include <utility>

#include "core/service/server/server.h"

namespace mneme::cmd {

namespace {

constexpr Duration kSystemdPauseAtStart = 20ms;
constexpr Duration kSystemdPause = 1s;

std::string systemd_state(const node::Server& server) {
  if (!server.local.map.map().cluster()) return "READY=1\nSTATUS=waiting for the other nodes";
  if (!server.local.ready) return "STATUS=opening the data directory";
  return fmt::format("READY=1\nSTATUS=node {} of cluster {:016x}: {}", server.local.identity.node.value,
                     server.local.identity.cluster.value,
                     server.monitoring.health.not_ready_reason().value_or("serving"));
}

}  // namespace

void report_to_systemd(node::Server* const& server) {
  if (!std::getenv("NOTIFY_SOCKET")) return;
  std::string sent;
  while (server) {
    if (std::string state = systemd_state(*server); state != sent && sd_notify(0, state.c_str()) > 0)
      sent = std::move(state);
    server->local.env.clock.sleep_for(server->local.env.scheduler,
                                      server->local.ready ? kSystemdPause : kSystemdPauseAtStart);
  }
}

void report_stopping_to_systemd() { sd_notify(0, "STOPPING=1\nSTATUS=handing over leadership"); }

}  // namespace mneme::cmd
