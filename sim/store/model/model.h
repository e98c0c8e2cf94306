// A second, plain implementation of the commands (commands/). The model shares no code with core/kv, and
// tests/real/type_model.py compares it with redis-server. A Model has the keys of one client; for keys that clients
// share, log_model.h executes the same commands in the order of the logs.
//
//   for (const Words& command : generator.draw(kWrites)) TRY(model.check(command, ask(command)));
//
// kCorrupt: a reply is wrong; the message names the command and the difference.
#pragma once

#include <functional>

#include "sim/store/model/generator.h"

namespace mneme::sim::types {

class Model {
 public:
  using Ask = std::function<Result<protocol::Reply>(const Words&)>;

  // Executes the command, and judges the store's reply.
  Result<void> check(const Words& command, const protocol::Reply& reply);
  // For a command whose reply was lost; not for one with kChooses.
  void execute(const Words& command) { reply_to(command, {}); }

  // Whether a blocking command finds nothing.
  bool would_block(const Words& command) const { return Model(*this).check(command, {}).has_value(); }
  void set_release(Release release) { state_.has_old_replies = release != kCurrent; }
  void limit_user(bool is_limited) { state_.is_limited = is_limited; }
  // The model has no clock. This deletes the keys whose time to live is not years long; the client waits for them.
  void expire();

  // Notes from now on whether any command changes this key of the selected database.
  void watch(const std::string& key);
  bool has_watched_changed() const { return has_watched_changed_; }
  bool is_watched_still_absent() const { return !watched_before_ && !watched_value(); }

  // Appends commands that select the database, and read the whole value of a key, and its time to live.
  void add_reads_of(int64_t database, const std::string& key, Generator& generator, Commands& commands) const;
  Commands reads_of_all(Generator& generator) const;
  // Iterates over a hash, set or sorted set with a cursor; does nothing for another key. Passes on the errors of `ask`.
  Result<void> check_scan(const std::string& key, Generator& generator, const Ask& ask) const;

 private:
  Expected reply_to(const Words& command, const protocol::Reply& seen);

  std::optional<Stored> find(int64_t database, const std::string& key) const;
  std::optional<Stored> watched_value() const;

  State state_;
  std::pair<int64_t, std::string> watched_;  // database and key
  std::optional<Stored> watched_before_;
  bool has_watched_changed_ = true;
  bool may_be_swapped_in_ = false;
};

}  // namespace mneme::sim::types
