// A second, plain implementation of the commands (commands/). The model shares no code with core/kv, and
// tests/real/type_model.py compares it with redis-server. A Model has the keys of one client; for keys that clients
// share, log_model.h executes the same commands in the order of the logs.
//
//   if (!model.set_clock(clock)) ...   // when the next commands run; see commands/clock.h
//   for (const Words& command : generator.draw(kWrites)) TRY(model.check(command, ask(command)));
//   model.take_effects();              // what WATCH, caches and subscribers must learn
//
// A method returns kCorrupt if a reply is wrong; the message names the command and the difference.
#pragma once

#include <functional>

#include "sim/store/model/generator.h"

namespace mneme::sim::types {

// Returns the words, shortened for people to read.
std::string shown_words(const Words& command);

class Model {
 public:
  using Ask = std::function<Result<protocol::Reply>(const Words&)>;

  // Executes the command, and judges the store's reply.
  Result<void> check(const Words& command, const protocol::Reply& reply);
  // For a command whose reply was lost; not for one with kChooses.
  void execute(const Words& command) { types::execute(state_, command); }

  // Whether a blocking command finds nothing.
  bool would_block(const Words& command) const { return Model(*this).check(command, {}).has_value(); }
  void set_release(Release release) { state_.has_old_replies = release != kCurrent; }
  void limit_user(bool is_limited) { state_.is_limited = is_limited; }
  int64_t selected() const { return state_.selected; }
  bool has(int64_t database, const std::string& key) const { return find(database, key) != nullptr; }
  const Effects& effects() const { return state_.effects; }
  Effects take_effects() { return std::exchange(state_.effects, {}); }

  // Removes what has expired. Returns false if a deadline may have passed or not, so the next replies cannot be judged.
  [[nodiscard]] bool set_clock(const Clock& clock);
  // The keys and fields that may expire by `ms`.
  struct Expiring {
    Commands reads;  // EXISTS and HEXISTS, each after a SELECT
    int64_t last_ms = 0;
  };
  Expiring expiring_by(int64_t ms) const;
  void expire(int64_t ms);
  void evict(int64_t database, const std::string& key);

  // Appends commands that select the database, and read the whole value of a key, and its time to live.
  void add_reads_of(int64_t database, const std::string& key, Generator& generator, Commands& commands) const;
  Commands reads_of_all(Generator& generator) const;
  // Iterates over a hash, set or sorted set with a cursor; does nothing for another key. Passes on the errors of `ask`.
  Result<void> check_scan(const std::string& key, Generator& generator, const Ask& ask) const;
  // Like check_scan(), but for all keys of the selected database.
  Result<void> check_scan_of_keys(Generator& generator, const Ask& ask);

 private:
  const Stored* find(int64_t database, const std::string& key) const;

  State state_;
};

}  // namespace mneme::sim::types
