// The parts of a node that wake or notify clients: blocking commands, channels with keyspace events, and CLIENT
// TRACKING.
#pragma once

#include "core/service/local_node.h"
#include "core/service/notify/blocking/waiters.h"
#include "core/service/notify/pubsub/channels.h"
#include "core/service/notify/tracking/tracker.h"

namespace mneme::node {

struct Notifications {
  Notifications(const LocalNode& local, Router& router, const ClientTable& clients)
      : waiters(local.env, local.config, local.identity, local.replicas, local.peers),
        channels(local),
        tracker(local.env, local.config, local.identity, local.map, local.replicas, local.storage, router, clients) {
    local.storage.account.watch(replica::Consumer::kSubscriptions, [this] { return channels.bytes(); });
  }

  Waiters waiters;
  Channels channels;
  Tracker tracker;
};

}  // namespace mneme::node
