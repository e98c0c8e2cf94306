// A race: a few connections send drawn commands of any kind to a few keys at once (plan.h). All replies together must
// be those of one Redis that executes one unit at a time (order.h).
//
//   Race race(world, arena, seed);
//   TRY(race.prepare(connect));                // makes the data
//   TRY(race.run(env, connect));
//   TRY(race.read_all(env, connect));          // may be left out, or be done by a later process
//   TRY(race.judge(env));
//
// All methods but judge() suspend, and return the errors of caller.h. The process may be killed in any of them.
#pragma once

#include "sim/store/clients/races/plan.h"
#include "sim/store/clients/workloads/caller.h"

namespace mneme::sim::races {

class Race {
 public:
  // Opens a connection to any node, which knows the arena's databases.
  using Connect = std::function<Result<Caller>()>;

  Race(World& world, Arena arena, uint64_t seed);

  Result<void> prepare(const Connect& connect);
  // A refusal or a lost reply is no error here, but a part of the history.
  Result<void> run(Env& env, const Connect& connect);
  Result<void> read_all(Env& env, const Connect& connect);
  Result<void> judge(Env& env) const;

  const RacePlan& plan() const { return plan_; }
  // Whether a write has no outcome, and so may still arrive.
  bool has_open_write() const;

 private:
  struct Connection {
    Caller caller;
    size_t number;  // Unit::connection
    bool is_resp3 = false;
    bool is_limited = false;
    uint64_t sequence = 0;              // The last number in its session.
    std::optional<size_t> watch = {};   // The position of its last WATCH in the history.
    bool has_unknown_database = false;  // Set after a SELECT that has not succeeded.
  };

  Result<Connection> open(const Connect& connect, const Racer& racer);
  Result<void> exchange(Connection& connection, std::span<const PlannedUnit> pipeline);
  Result<void> receive(Connection& connection, const PlannedUnit& planned, size_t position);
  // Sends the commands as one pipeline, and fails unless all of them succeed.
  Result<std::span<const Unit>> exchange_all(Connection& connection, std::span<const Command> commands);
  std::string story() const;

  World& world_;
  const Arena arena_;
  const RacePlan plan_;
  History history_;
  size_t connections_ = 0;
  uint64_t events_ = 0;                    // The calls and returns so far.
  WorldTime brief_lives_end_ = INT64_MAX;  // By this time, they must all be over.
  bool has_unknown_database_ = false;      // Set if a unit was sent behind a SELECT that has not succeeded.
};

}  // namespace mneme::sim::races
