// A node's Server without a running node, for commands that a connection executes itself.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/control/reconciler.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/commands.h"
#include "tests/one_machine.h"
#include "tests/test.h"

namespace mneme::node::testing {

// Returns the reply to a command that a connection executes itself, or the error of CommandTable::check().
using Ask = std::function<std::string(const std::vector<std::string>&)>;

// Calls fn(ask) with the server of node 1. `map`: null if the node does not belong to a cluster, or has no map yet.
inline void on_server(const shard::Map* map, const std::function<void(const Ask&)>& fn, const Config& config = {}) {
  mneme::testing::OneMachine one;
  one.run([&] {
    auto ended = one.process([&](Env& env) -> Result<void> {
      const Identity identity{NodeId(1), Incarnation(1001), ClusterId(77), {}};
      MapCache cache(env);
      if (map) cache.adopt_if_newer(std::make_shared<const shard::Map>(*map));
      replica::ReplicaTable replicas(env.scheduler);
      replica::Storage storage(env, {});
      Peers peers(
          env, config, identity, cache, replicas, storage,
          [](Incarnation, const std::string&, const std::string&) { return NodeId(); }, [] { return uint8_t{0}; });
      Dispatcher dispatcher(env, config, identity, replicas, cache, peers.liveness, peers.forwarding);
      Router router(env, config, identity, replicas, cache, peers.liveness, dispatcher, storage);
      Reconciler reconciler(env, config, identity, replicas, cache, peers.liveness, dispatcher);
      replica::DiskReserve reserve(env, config.segment_bytes);
      Server server{.local = {env, config, identity, cache, replicas, storage, reserve, peers},
                    .router = router,
                    .reconciler = reconciler};
      Client client;
      reset_login(server.clients, client);
      fn([&](const std::vector<std::string>& words) {
        const std::vector<std::string_view> args(words.begin(), words.end());
        std::string out;
        const kv::CommandSpec* spec = commands().check(args, out);
        if (spec != nullptr) execute_local(server, client, *spec, args, out);
        return out;
      });
      return {};
    });
    REQUIRE(ended);
  });
}

}  // namespace mneme::node::testing
