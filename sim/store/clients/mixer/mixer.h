// Sends generated commands to a few keys of its own, and compares every reply with the model (model/model.h).
//
// A step is a series of commands that may write, then a pipeline of reads. Both mix types, databases and scripts. Each
// mixer has some of the features below (swarm testing), and each step uses some of these together. So a limited user
// may rename a hash whose fields then expire, while one connection caches that key and another watches it.
//
//   TRY(mixer.catch_up(client));
//   if (!mixer.is_lost()) TRY(mixer.step(client, bits));
//
// The model must know what was executed, so most mixers write in transactions with a marker:
//
//   WATCH marker;  MULTI;  the commands;  HSET marker done 7;  EXEC
//
// If the reply is lost, catch_up() changes the marker, so the transaction can no longer be executed. The field `done`
// then tells whether it was. The other mixers write in plain pipelines, so a lost reply leaves their keys unknown.
//
// All methods with a Client or Caller suspend, and return the errors of caller.h. The process may be killed in any of
// them. A mixer is "alone" if it is the only client of a single node (Server::is_private).
#pragma once

#include "sim/store/clients/mixer/function_library.h"
#include "sim/store/clients/mixer/witnesses.h"

namespace mneme::sim {

class Mixer {
 public:
  struct Client {
    Env& env;
    Caller& caller;
    OpenCaller connect;       // Opens a further connection; within a step always to the same node.
    bool is_at_rest = false;  // the faults of a cluster have ended
  };
  enum class Feature : uint8_t {
    kWatch,
    kCache,
    kMessages,
    kFunctions,
    kLimitedUser,
    kWaiter,   // blocks on a key
    kReader,   // reads during the transaction
    kSession,  // sends each transaction or command twice
    kBriefLives,
    kTrackingWriter,  // the connection that writes has CLIENT TRACKING
    kEvents,          // Only if the mixer is alone or the faults have ended.
    kLivesOfSeconds,  // Only if the mixer is alone.
  };

  static constexpr const char* kRefusal = "EXEC was refused";  // The error message if EXEC returns null.

  // `library` outlives the mixer. See ReplyJudge for the other arguments.
  Mixer(World& world, const Tuning& tuning, FunctionLibrary& library, const std::string& tag, uint64_t seed,
        types::Generator::Server server);

  // Cluster version 3 has fewer commands and older replies.
  void set_previous_version(bool is_previous);
  bool has_previous_version() const { return generator_.server().release != types::kCurrent; }
  // True if the state of the keys cannot be known any more.
  bool is_lost() const { return is_lost_ || judge_.is_blind(); }
  std::string last_writes() const { return judge_.last_writes(); }                     // several lines, for a failure
  std::string other_database() { return generator_.words_of("<other database>")[0]; }  // A database other than 0.
  void follow_evictions(const std::vector<EvictedKey>& evicted) { judge_.evicted = &evicted; }
  // Brings the model up to date. Must succeed after each error and, unless the mixer is alone, before each other call.
  // Returns kUnavailable if a key has not expired yet.
  Result<void> catch_up(const Client& client);
  Result<void> step(const Client& client, uint64_t bits);
  // `commands` begin with a SELECT.
  Result<void> write(Caller& caller, const types::Commands& commands) { return write(caller, commands, {}); }
  Result<void> write_idle_keys(Caller& caller);
  // Reads everything.
  Result<void> audit(const Client& client);

  std::optional<Feature> preferred;  // A feature that every step uses.
  bool may_delay_waiters = false;    // a split, barrier or abandoned lock may hold any waiter up
  Duration event_delay = 1s;         // see Scene

 private:
  using BesideExec = std::function<Result<void>()>;  // Called shortly before or after EXEC is sent.
  struct Extras {
    BesideExec beside_exec;
    Words before_multi;
  };
  // The connection that writes in one step. Its user, its session and its tracking are drawn independently.
  struct Writer {
    const Client& client;
    Caller& caller;
    OpenCaller connect;     // opens a further connection of the same user
    Words resume = {};      // The command that binds a connection to the writer's session; empty without one.
    uint64_t sequence = 0;  // The last sequence number in the session.
  };

  bool has(Feature feature) const;
  bool uses(Feature feature, uint64_t one_in) {
    return feature == preferred || (has(feature) && generator_.below(one_in) == 0);
  }
  bool is_alone() const { return generator_.server().is_private; }

  Scene scene_of(const Client& client);
  Result<void> write_among_witnesses(Writer& writer, bool tracks, bool expires);
  Result<std::vector<WitnessPtr>> call_witnesses(const Scene& scene, Caller* tracking_writer);
  Result<void> write_somehow(Writer& writer, bool expires);
  Result<void> write_beside_waiters(Writer& writer);
  Result<void> write_beside_reader(Writer& writer);
  Result<void> write_and_expire(Writer& writer);
  Result<void> deliver(Writer& writer, const types::Commands& commands, const BesideExec& beside_exec = {});
  Result<void> write_twice(Writer& writer, const types::Commands& commands, const BesideExec& beside_exec);
  Result<void> write_numbered(Writer& writer, const types::Commands& commands);
  Result<void> read(const Client& client);

  Result<void> write(Caller& caller, const types::Commands& commands, const Extras& extras);
  Result<void> write_plainly(Caller& caller, const types::Commands& commands);
  Result<void> pipeline(Caller& caller, const types::Commands& commands);
  types::Commands with_marker(types::Commands commands) const;
  void pass_near_deadlines(Env& env, Duration near);
  types::Commands draw_writes();
  Words select_home() { return generator_.words_of("SELECT <home>"); }
  std::string marker() const { return generator_.tag() + "marker"; }

  World* world_;
  FunctionLibrary* library_;
  uint64_t seed_;
  types::Generator generator_;
  ReplyJudge judge_;
  bool uses_transactions_;
  size_t max_writes_ = SIZE_MAX;  // The limit for each series of writes in this step.
  // Set if the writer's user is limited: the commands that draw_writes() has held back.
  std::optional<types::Commands> forbidden_;
  std::span<const WitnessPtr> witnesses_;  // The witnesses of the running step.
  uint64_t transactions_ = 0;
  types::Commands unanswered_;  // The commands of the last transaction, while its outcome is unknown.
  int64_t exec_sent_ms_ = 0;
  bool is_lost_ = false;
};

}  // namespace mneme::sim
