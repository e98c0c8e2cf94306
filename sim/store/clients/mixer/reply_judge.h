// Judges the replies that one client gets, with a model of its keys and the world's true time.
//
//   const int64_t sent_ms = judge.now_ms();
//   ... send commands, and receive a reply ...
//   judge.ran_since(sent_ms, is_transaction);
//   TRY(judge.check(command, reply));       // kCorrupt; further lines of the message explain (counterexample.h)
//
// If a deadline falls between request and reply, two replies are possible. The judge is then blind for good, and
// accepts all replies. Clients avoid that by waiting until near deadlines have passed. A refusal for memory within
// a transaction or script also makes the judge blind, and so does an eviction while commands are under way.
#pragma once

#include "sim/store/clients/mixer/counterexample.h"
#include "sim/store/model/evicted_key.h"
#include "sim/world/world.h"

namespace mneme::sim {

class ReplyJudge {
 public:
  // `server.is_private` also promises one node with a true clock. All keys begin with `tag`. `world` outlives the
  // judge.
  ReplyJudge(World& world, const Tuning& tuning, std::string tag, types::Generator::Server server)
      : world_(&world), tuning_(tuning), tag_(std::move(tag)), server_(server) {}

  int64_t now_ms() const;  // since the Unix epoch
  // The maximum difference between the store's log time and now_ms().
  int64_t clock_error_ms() const;
  void ran_since(int64_t sent_ms, bool is_transaction = false);
  const types::Clock& clock() const { return clock_; }

  Result<void> check(const types::Words& command, const protocol::Reply& reply);
  // For a command that was executed, and whose reply was lost.
  void execute(const types::Words& command);
  // Removes the keys that were evicted so far from the model. Call only while no command is under way.
  void take_evictions();
  bool has_new_eviction();
  bool is_blind() const { return is_blind_; }
  void set_release(types::Release release);
  std::string history_of(const std::string& key) const { return history_of_keys(sent_, tag_, {key}); }
  std::string last_writes() const { return history_of_keys(sent_, tag_, {}); }

  types::Model model;
  const std::vector<EvictedKey>* evicted = nullptr;  // The evicted keys of all clients; null if no key is ever evicted.

 private:
  Result<void> record(const types::Words& command, const protocol::Reply& reply);

  World* world_;
  Tuning tuning_;
  std::string tag_;
  types::Generator::Server server_;
  types::Clock clock_;
  uint64_t transactions_ = 0;
  SentCommands sent_;  // all writes, and the last command
  size_t taken_evictions_ = 0;
  bool is_blind_ = false;
};

}  // namespace mneme::sim
