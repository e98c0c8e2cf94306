// The work that the cluster does on its data by itself, without a client.
#pragma once

#include "core/fiber/scope.h"
#include "core/service/routing/router.h"
#include "core/service/upkeep/eviction/key_eviction.h"
#include "core/service/upkeep/indexing.h"
#include "core/service/upkeep/reshard/resharding.h"

namespace mneme::node {

class Upkeep {
 public:
  // All references outlive this object.
  Upkeep(Clients& clients, Router& router, Reconciler& reconciler);

  // Starts the fibers that the shard map calls for. Runs until cancelled.
  Result<void> run();

  KeyEviction eviction;
  Resharding resharding;
  Indexing indexing;

 private:
  const LocalNode& local_;
};

}  // namespace mneme::node
