#include "sim/store/clients/workloads/mixer.h"

#include <fmt/format.h>

#include <algorithm>

namespace mneme::sim {

namespace {

constexpr Caller::Expected kAnyError{.error = ""};  // the model judges errors, too
constexpr const char* kMarkerDatabase = "14";       // which no generated command lists

}  // namespace

Result<void> Mixer::pipeline(Caller& caller, const types::Commands& commands) {
  TRY(caller.send(commands));
  for (const Words& command : commands) TRY(model_.check(command, TRY(caller.receive(command[0], kAnyError))));
  return {};
}

Result<void> Mixer::write(Caller& caller, const types::Commands& commands,
                          const std::function<Result<void>()>& before_exec) {
  if (!uses_transactions_) {
    TRY(caller.call({"EXISTS", marker()}));  // a shard that is down then costs no keys
    is_lost_ = true;
    TRY(pipeline(caller, commands));
    is_lost_ = false;
    executed(commands);
    return {};
  }
  types::Commands queued = commands;
  queued.push_back({"SELECT", kMarkerDatabase});
  queued.push_back({"HSET", marker(), "done", std::to_string(++transactions_)});
  TRY(caller.call({"SELECT", kMarkerDatabase}));
  TRY(caller.call({"WATCH", marker()}));
  TRY(caller.queue(queued));
  if (before_exec) TRY(before_exec());
  unanswered_ = commands;
  const Result<protocol::Reply> reply = caller.call({"EXEC"}, kAnyError);
  if (outcome_of(reply) != ClientOutcome::kUnknown) unanswered_.clear();
  if (!reply) return error_of(reply);
  // A cluster may refuse after a late catch_up(), or if it has forgotten which keys were created.
  if (is_null(*reply) && !generator_.server().is_private) return fail(ErrorCode::kUnavailable, "EXEC was refused");
  if (reply->elements.size() != queued.size())
    return corrupt("EXEC of {} commands -> {}", queued.size(), in_one_line(caller.last_reply()));
  for (size_t i = 0; i < commands.size(); ++i) TRY(model_.check(commands[i], reply->elements[i]));
  executed(commands);
  return {};
}

// Only write_and_expire() ends its commands with an EXISTS of the key "brief".
void Mixer::executed(const types::Commands& commands) {
  expiring_ = commands.back().back().ends_with("}brief") ? commands.back() : Words();
  model_.expire();
}

Result<void> Mixer::catch_up(Caller& caller) {
  if (!unanswered_.empty() && !is_lost_) {
    TRY(caller.call({"SELECT", kMarkerDatabase}));
    TRY(caller.call({"HINCRBY", marker(), "changes", "1"}));
    if (TRY(caller.call({"HGET", marker(), "done"})).text == std::to_string(transactions_)) {
      for (const Words& command : unanswered_) {
        is_lost_ |= types::rows_by_name().at(command[0])->access == types::kChooses;
        if (!is_lost_) model_.execute(command);
      }
      executed(unanswered_);
    }
    unanswered_.clear();
  }
  model_.limit_user(false);
  if (expiring_.empty() || is_lost_) return {};
  TRY(caller.call(select_home()));
  if (TRY(caller.call(expiring_)).integer != 0) return fail(ErrorCode::kUnavailable, expiring_[1] + " has not expired");
  expiring_.clear();
  return {};
}

Result<void> Mixer::turn(const Client& client, uint64_t bits, bool lets_keys_expire) {
  generator_.begin_turn(fold(seed_, bits));
  const uint64_t way = generator_.below(generator_.server().is_private ? 8 : 16);
  if (way == 0 && uses_transactions_ && lets_keys_expire) return write_and_expire(client);
  TRY(way == 1                                       ? write_as_limited_user(client)
      : way == 2 || way == 3                         ? write_beside_watcher(client)
      : way == 4 && uses_transactions_               ? write_beside_waiter(client)
      : (way == 5 || way == 6) && uses_transactions_ ? write_beside_reader(client)
                                                     : write(client.caller, draw_writes()));
  const std::string key = generator_.words_of("<key>")[0];
  types::Commands reads = generator_.draw(types::kReads);
  model_.add_reads_of(std::stoll(select_home()[1]), key, generator_, reads);
  TRY(pipeline(client.caller, reads));
  if (generator_.below(4) != 0) return {};
  return model_.check_scan(key, generator_, [&](const Words& command) { return client.caller.call(command); });
}

// A transaction that only reads takes another path than one that writes.
Result<void> Mixer::expect_abort(Caller& watcher, const std::string& key) {
  if (is_null(TRY(watcher.transact({generator_.words_of("(EXISTS|DEL) <tag>absent")})))) return {};
  return fail(ErrorCode::kCorrupt, "EXEC ignores a change of the watched " + key);
}

// The series is short, so often a single command changes the key.
Result<void> Mixer::write_beside_watcher(const Client& client) {
  Caller watcher = TRY(client.connect());
  const std::string key = generator_.words_of("<key>")[0];
  for (uint64_t left = 1 + generator_.below(2); left > 0; --left) {  // the model follows the last database
    TRY(pipeline(watcher, {generator_.words_of("SELECT (<home>|<database>)")}));
    TRY(watcher.call(generator_.words_of("WATCH [<tag>absent] <key> [<tag>absent]", key)));
  }
  model_.watch(key);
  for (int left = 3; left > 0 && !model_.has_watched_changed(); --left) {
    types::Commands writes = draw_writes();
    writes.resize(std::min<size_t>(writes.size(), 2 + generator_.below(5)));
    TRY(write(client.caller, writes));
  }
  if (generator_.below(4) == 0) TRY(watcher.call({"WATCH", key}));  // must not forget the change
  if (has_previous_version_ && model_.is_watched_still_absent()) return {};
  return model_.has_watched_changed() ? expect_abort(watcher, key) : Result<void>();
}

// Whichever command fills the key, the waiter is served after its transaction.
Result<void> Mixer::write_beside_waiter(const Client& client) {
  const std::string key = generator_.words_of("<own key>")[0];
  const auto [blocks, feeds] = generator_.draw_wait(key);
  if (blocks.empty()) return write(client.caller, draw_writes());
  TRY(write(client.caller, {select_home(), {"DEL", key}}));
  Caller waiter = TRY(client.connect());
  TRY(waiter.call(select_home()));
  is_lost_ = true;
  TRY(waiter.send({blocks}));
  sleep_for(client.env, 1ms * (1 << generator_.below(7)));
  TRY(write(client.caller, draw_writes()));
  model_.execute(select_home());
  if (model_.would_block(blocks)) TRY(write(client.caller, {select_home(), {"DEL", key}, feeds}));
  TRY(model_.check(blocks, TRY(waiter.receive(blocks[0], kAnyError))));
  is_lost_ = false;
  return {};
}

// The first reads may see the state before the transaction; the others see the state after it. Reads of different
// shards have no order.
Result<void> Mixer::write_beside_reader(const Client& client) {
  Caller reader = TRY(client.connect());
  const types::Commands reads = generator_.draw(types::kReads);
  types::Model before = model_;
  TRY(write(client.caller, draw_writes(), [&] { return reader.send(reads); }));
  for (bool is_before = true; const Words& read : reads) {
    const protocol::Reply reply = TRY(reader.receive(read[0], kAnyError));
    const bool has_one_slot = generator_.tag().starts_with('{');
    is_before = (is_before || !has_one_slot) && before.check(read, reply);
    if (Result<void> after = model_.check(read, reply); !is_before && !after) return after;
  }
  return {};
}

// A forbidden command would abort the transaction, so those outside of scripts follow it.
Result<void> Mixer::write_as_limited_user(const Client& client) {
  Caller limited = TRY(client.connect());
  TRY(limited.call({"ACL", "SETUSER", "limited", "on", "nopass", "+@all", types::kLimitedKeys}));
  TRY(limited.call({"AUTH", "limited", "any"}));
  model_.limit_user(true);
  types::Commands allowed, forbidden;
  for (Words& command : draw_writes())
    (types::is_forbidden(command) ? forbidden : allowed).push_back(std::move(command));
  TRY(write(limited, allowed));
  if (!forbidden.empty()) TRY(pipeline(limited, forbidden));
  model_.limit_user(false);
  return {};
}

// More keys expire than one entry removes, so the next commands meet a key that has expired and is still stored.
Result<void> Mixer::write_and_expire(const Client& client) {
  const std::string key = generator_.words_of("<own key>")[0];
  const std::string brief = generator_.tag() + "brief";
  const uint64_t ms = 1 + generator_.below(60);
  types::Commands writes = draw_writes();
  writes.push_back(select_home());
  for (size_t left = 1 + generator_.below(32); left > 0; --left)
    writes.push_back({"PSETEX", brief + std::string(left - 1, '.'), std::to_string(ms), "v"});
  // Either the key expires, or some of its fields do together with another key.
  const bool is_whole =
      !key.contains("hash") || generator_.server().release != types::kCurrent || generator_.below(4) == 0;
  const std::string last = is_whole ? key : brief + "-last";
  if (!is_whole) {
    writes.push_back({"SET", last, "v"});
    for (uint64_t left = 1 + generator_.below(4); left > 0; --left)
      writes.push_back(generator_.words_of(fmt::format("HPEXPIRE <key> {} <fields>", ms + 1), key));
  }
  writes.insert(writes.end(), {{"PEXPIRE", last, std::to_string(ms + 1)}, {"EXISTS", last, brief}});
  TRY(write(client.caller, writes));
  if (!generator_.server().is_private) return {};  // only catch_up() can tell when the time is over
  Caller watcher = TRY(client.connect());
  TRY(watcher.call(select_home()));
  TRY(watcher.call({"WATCH", last}));
  const bool was_alive = TRY(watcher.call({"EXISTS", last})).integer == 1;
  sleep_for(client.env, 1ms * (ms + 3));
  if (generator_.below(3) == 0)
    TRY(pipeline(client.caller,
                 {select_home(), generator_.words_of("(STRLEN|HLEN|LLEN|SCARD|ZCARD|XLEN) <key>", key)}));
  if (was_alive && generator_.below(2) == 0) TRY(expect_abort(watcher, last));
  return generator_.below(2) == 0 ? audit(client.caller) : write(client.caller, draw_writes());
}

}  // namespace mneme::sim
