// A witness is a further connection that must learn what a Mixer's writes do: by WATCH, by CLIENT TRACKING, or by
// keyspace notifications. The model says what there is to learn.
//
//   const WitnessPtr witness = TRY(watch_key(scene));
//   ... the writes ...
//   TRY(witness->check(model.take_effects()));
//
// All functions suspend, and return the errors of caller.h.
#pragma once

#include "sim/store/clients/mixer/reply_judge.h"
#include "sim/store/clients/workloads/caller.h"

namespace mneme::sim {

class Witness {
 public:
  // All references outlive the witness.
  struct Scene {
    Env& env;
    const std::function<Result<Caller>()>& connect;  // always to the same node
    types::Generator& generator;
    const ReplyJudge& judge;
    const types::Set& served_keys;  // that a waiting client has used in this turn
  };

  virtual ~Witness() = default;
  virtual Result<void> check(const types::Effects& effects) = 0;
};
using WitnessPtr = std::unique_ptr<Witness>;

// EXEC must abort if the key has changed.
Result<WitnessPtr> watch_key(const Witness::Scene& scene);
// Each cached key that changes must be invalidated within a second, and no key that the client has not asked for.
Result<WitnessPtr> cache_keys(const Witness::Scene& scene);
// Each key must get exactly the model's events, in order. Only for a node alone, because a cluster may lose some.
Result<WitnessPtr> subscribe_to_events(const Witness::Scene& scene);

}  // namespace mneme::sim
