// The state that a node keeps only for its operators.
#pragma once

#include "core/replica/set_aside.h"
#include "core/service/clients/clients.h"
#include "core/service/monitoring/census.h"
#include "core/service/monitoring/digest_watch.h"
#include "core/service/monitoring/health.h"
#include "core/service/monitoring/latency.h"
#include "core/service/monitoring/monitor.h"
#include "core/service/monitoring/saves.h"

namespace mneme::node {

struct Monitoring {
  Monitoring(const LocalNode& local, Clients& clients)
      : started(local.env.clock.now()),
        started_wall_ms(local.env.clock.wall().ms),
        latency(local.env.clock),
        health(local.env, local.config, local.identity, local.map, local.replicas, local.peers.liveness),
        census(local.env.scheduler),
        digest_watch(local),
        set_aside(local.storage, local.config.election_timeout),
        saves(local.env, local.replicas),
        monitors(local.env, clients.table, local.storage.announcer, clients.stats, latency) {}

  Instant started;
  int64_t started_wall_ms;  // tells this process from earlier ones, for run_id
  Latency latency;
  Health health;
  Census census;
  DigestWatch digest_watch;
  replica::SetAside set_aside;
  Saves saves;
  Monitors monitors;
};

}  // namespace mneme::node
