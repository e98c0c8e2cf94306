// Sends generated commands to a few keys of its own, and compares every reply with the model (model/model.h).
//
// A turn is a series of commands that may write, then a pipeline of reads. Both mix types, databases and scripts. In
// some turns a key expires, the user lacks a permission, or a second connection watches, waits for or reads the keys.
//
//   TRY(mixer.catch_up(caller));
//   if (!mixer.is_lost()) TRY(mixer.turn({env, caller, connect}, bits));
//
// The model must know what was executed, so most mixers write in transactions with a marker:
//
//   WATCH marker;  MULTI;  the commands;  HSET marker done 7;  EXEC
//
// If the reply is lost, catch_up() changes the marker, so the transaction can no longer be executed. The field `done`
// then tells whether it was. The other mixers write in plain pipelines, and are lost after a lost reply.
//
// All methods with a Caller suspend, and return its errors. The process may be killed in any of them.
#pragma once

#include "sim/store/clients/workloads/caller.h"
#include "sim/store/model/model.h"

namespace mneme::sim {

class Mixer {
 public:
  struct Client {
    Env& env;
    Caller& caller;
    std::function<Result<Caller>()> connect;  // opens a further connection
  };

  // `is_alone`: the server is one node without other clients, and with a true clock.
  Mixer(std::string tag, uint64_t seed, bool is_alone)
      : seed_(seed),
        generator_(std::move(tag), seed, {.is_private = is_alone, .release = types::kCurrent}),
        uses_transactions_(mix(seed) % 4 != 0) {}

  // Cluster version 3 has fewer commands and older replies, and its WATCH misses a key that one unit creates and
  // deletes.
  void set_previous_version(bool is_previous) {
    has_previous_version_ = is_previous;
    generator_.set_release(is_previous ? types::kVersion3 : types::kCurrent);
    model_.set_release(generator_.server().release);
  }
  bool has_previous_version() const { return has_previous_version_; }
  // True if the state of the keys cannot be known any more.
  bool is_lost() const { return is_lost_; }
  // Must succeed after an error, and unless alone, before each other call. kUnavailable: a key has not expired yet.
  Result<void> catch_up(Caller& caller);
  Result<void> turn(const Client& client, uint64_t bits, bool lets_keys_expire = true);
  // `commands` begin with a SELECT. `before_exec` is called while they are queued.
  Result<void> write(Caller& caller, const types::Commands& commands,
                     const std::function<Result<void>()>& before_exec = {});
  // Reads everything.
  Result<void> audit(Caller& caller) { return pipeline(caller, model_.reads_of_all(generator_)); }

 private:
  Result<void> write_beside_watcher(const Client& client);
  Result<void> write_beside_waiter(const Client& client);
  Result<void> write_beside_reader(const Client& client);
  Result<void> write_as_limited_user(const Client& client);
  Result<void> write_and_expire(const Client& client);
  Result<void> expect_abort(Caller& watcher, const std::string& key);
  Result<void> pipeline(Caller& caller, const types::Commands& commands);
  void executed(const types::Commands& commands);
  types::Commands draw_writes() { return generator_.draw(uses_transactions_ ? types::kBlocks : types::kChooses); }
  Words select_home() { return generator_.words_of("SELECT <home>"); }
  std::string marker() const { return generator_.tag() + "marker"; }

  uint64_t seed_;
  types::Generator generator_;
  types::Model model_;
  bool uses_transactions_;
  uint64_t transactions_ = 0;
  types::Commands unanswered_;  // of the last transaction, while its outcome is unknown
  Words expiring_;              // EXISTS for keys that the model has deleted, and that the store may still have
  bool is_lost_ = false;
  bool has_previous_version_ = false;
};

}  // namespace mneme::sim
