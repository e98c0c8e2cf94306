// Gives the machines 1 to n of a world the data directories of a cluster that was just founded. Founding itself is
// meant for a few nodes, and adding all others would take too long.
#pragma once

#include <fmt/format.h>

#include <memory>
#include <string>

#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/fiber/scope.h"
#include "core/shard/map.h"
#include "core/wal/log.h"
#include "sim/world/machine.h"

namespace mneme::bench {

inline constexpr uint16_t kPort = 6399;
inline constexpr sim::WorldTime kSecond = 1'000'000'000;

inline std::string host(int64_t node) { return fmt::format("n{}", node); }

// Writes the identity, the shard map, and a log without entries.
inline Result<void> write_directory(Env& env, const shard::Founder& founder, std::shared_ptr<const shard::Map> map) {
  const node::Identity identity{.node = founder.id, .incarnation = founder.incarnation, .cluster = map->cluster()};
  TRY(node::save_identity(env.disk, identity));
  node::MapCache cache(env);
  cache.adopt_if_newer(std::move(map));
  TRY(cache.save());
  TRY(wal::Log::open(
      env, {identity.cluster, identity.node, identity.incarnation},
      {.directory = "wal", .segment_bytes = limits::kMiB, .max_frame_bytes = limits::kMiB / 2, .has_peers = true}));
  return {};
}

// `command` has no nodes yet. Node n is in the rack n % `racks`. Suspends.
inline void found(sim::World& world, shard::FoundCluster command, int64_t nodes, int64_t racks) {
  for (int64_t n = 1; n <= nodes; ++n) {
    const std::string address = env::to_string(env::Address{host(n), kPort});
    const auto id = static_cast<uint64_t>(n);
    command.nodes.push_back({NodeId(id), Incarnation(1000 + id), address, address, fmt::format("r{}", n % racks)});
  }
  const auto map = std::make_shared<shard::Map>();
  CHECK(map->apply(command).has_value());
  const auto ended = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
    for (const shard::Founder& founder : command.nodes)
      world.machine(static_cast<uint32_t>(founder.id.value))
          .boot(
              scope, [&](Env& env) { return write_directory(env, founder, map); },
              [](const Result<void>& result) { CHECK(result.has_value()); });
  });
  CHECK(ended.has_value());
  world.sleep_for(kSecond);
}

}  // namespace mneme::bench
