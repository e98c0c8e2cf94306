// A witness is a further connection that must learn what a Mixer's writes do: by WATCH, by CLIENT TRACKING, or by a
// subscription. The model says what there is to learn.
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

// For keys that the model does not have. No generated command selects this database.
inline constexpr const char* kUnmodelledDatabase = "14";

using OpenCaller = std::function<Result<Caller>()>;

// The state that the connections of one step share. Outlives them.
struct Scene {
  Env& env;
  RunTrace& trace;
  const OpenCaller& connect;  // always to the same node
  types::Generator& generator;
  ReplyJudge& judge;
  // True if the step has had no fault and no change of a leader, so nothing may be late.
  std::function<bool()> is_undisturbed;
  Duration event_delay;  // The longest time by which a keyspace event of an earlier step may follow its reply.
};

class Witness {
 public:
  virtual ~Witness() = default;
  virtual Result<void> meanwhile() { return {}; }  // Called while writes are under way.
  virtual Result<void> check(const types::Effects& effects) = 0;
};
using WitnessPtr = std::unique_ptr<Witness>;

// EXEC must abort if the key has changed, and not for a command without effect.
Result<WitnessPtr> watch_key(const Scene& scene);
// Each cached key that changes must be invalidated within a second, and no key that the client has not asked for. The
// client must hear of its own write together with the reply.
Result<WitnessPtr> cache_keys(const Scene& scene);
// Like cache_keys(), but for the connection that writes, which outlives the witness. With NOLOOP it need only hear of
// expiries. If `is_limited`, its user has only types::kLimitedKeys, and must hear of no other keys.
Result<WitnessPtr> cache_at_writer(const Scene& scene, Caller& writer, bool is_limited);
// Each key must get exactly the model's events, in order, also if leaders change.
Result<WitnessPtr> subscribe_to_events(const Scene& scene);
// Only the messages of executed commands may arrive, once and in order. If the step is undisturbed, all must arrive;
// under faults, subscribers.cc judges their delivery.
Result<WitnessPtr> subscribe_to_messages(const Scene& scene);

// A user loses all rights while its connection is subscribed, blocked, in a transaction or idle. The connection must
// get no further data. Call only if the step is undisturbed.
Result<WitnessPtr> revoke_user(const Scene& scene);
// BCAST must not name the keys of a database that its user may not read.
Result<WitnessPtr> cache_other_database(const Scene& scene);

// A node that tells its clients all the time to drop everything would satisfy cache_keys(). So this demands a message
// with the name of a key that `writer` changes, and returns kUnavailable if none comes. `mode` selects the options of
// tracking.
Result<void> demand_invalidation_by_name(Env& env, const OpenCaller& connect, Caller& writer, uint64_t mode);

}  // namespace mneme::sim
