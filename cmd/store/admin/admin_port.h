// The HTTP port of `mneme node --admin`: /livez, /readyz, /metrics, and the status page with its /status.json.
//
//   AdminPort admin(env, names);
//   TRY(admin.open(network, address, config));
//   scope.spawn_daemon("admin", [&] { return admin.run(); });   // beside run_node(env, config)
//
// The port is no part of the node, so it answers before the node has opened its data directory.
//
// A request whose Host may be a foreign web page (http/hosts.h) never gets the status page or its data. Probes and
// scrapers use any name that their site has for the node, so their paths refuse such a request only from a browser.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "cmd/store/admin/http/message.h"
#include "core/cluster/config.h"
#include "core/env/env.h"
#include "core/fiber/sync.h"

namespace mneme::cmd {

class AdminPort {
 public:
  // `names` are the host names under which browsers may open the port, besides the node's own.
  AdminPort(Env& env, std::vector<std::string> names)
      : env_(env), own_names_(std::move(names)), overview_wanted_(env.scheduler), overview_made_(env.scheduler) {}

  // Listens, and makes `config` reserve the port's descriptors. Config::server must be set.
  // Errors: those of env::Network::listen().
  Result<void> open(env::Network& network, const env::Address& address, node::Config& config);
  // Serves until the fiber is cancelled. Returns at once if the port is not open.
  Result<void> run();

 private:
  http::Response respond(const http::Request& request);
  http::Response readiness() const;
  http::Response metrics() const;
  http::Response overview();
  void make_overviews();

  Env& env_;
  std::vector<std::string> own_names_;
  std::unique_ptr<env::Listener> listener_;
  node::Server** server_ = nullptr;  // *server_ is null while the node does not run
  std::string page_policy_;
  std::string overview_;  // The cached JSON; empty when it is outdated.
  fiber::Condition overview_wanted_;
  fiber::Condition overview_made_;
};

}  // namespace mneme::cmd
