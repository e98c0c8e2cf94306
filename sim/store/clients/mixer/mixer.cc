#include "sim/store/clients/mixer/mixer.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/store/probes.h"
#include "sim/store/clients/mixer/waiters.h"

namespace mneme::sim {

namespace {

constexpr Caller::Expected kAnyError{.error = ""};  // the model judges errors, too
constexpr Duration kUsualStep = 4s;                 // The longest that a step usually takes if the mixer is alone.
constexpr int64_t kBriefMs = types::Generator::Lifetimes::kLongestBriefMs;

}  // namespace

Mixer::Mixer(World& world, const Tuning& tuning, FunctionLibrary& library, const std::string& tag, uint64_t seed,
             types::Generator::Server server)
    : world_(&world),
      library_(&library),
      seed_(seed),
      generator_(tag, seed, server),
      judge_(world, tuning, tag, server),
      uses_transactions_(mix(seed) % 4 != 0) {
  set_previous_version(false);
  generator_.lifetimes.has_seconds = has(Feature::kLivesOfSeconds);
}

bool Mixer::has(Feature feature) const {
  return (feature != Feature::kLivesOfSeconds || is_alone()) && mix(fold(seed_, std::to_underlying(feature))) % 5 < 3;
}

void Mixer::set_previous_version(bool is_previous) {
  generator_.set_release(is_previous ? types::kVersion3 : types::kCurrent);
  judge_.set_release(generator_.server().release);
}

// --- Sending

Result<void> Mixer::pipeline(Caller& caller, const types::Commands& commands) {
  const int64_t sent_ms = judge_.now_ms();
  TRY(caller.send(library_->with_functions(commands)));
  for (const WitnessPtr& witness : witnesses_) TRY(witness->meanwhile());
  for (const Words& command : commands) {
    const protocol::Reply reply = TRY(caller.receive(command[0], kAnyError));
    judge_.ran_since(sent_ms);
    TRY(judge_.check(command, reply));
  }
  return {};
}

Result<void> Mixer::write_plainly(Caller& caller, const types::Commands& commands) {
  TRY(caller.call({"EXISTS", marker()}));  // If the shard is down, this fails before the keys become unknown.
  is_lost_ = true;
  TRY(pipeline(caller, commands));
  is_lost_ = false;
  return {};
}

types::Commands Mixer::with_marker(types::Commands commands) const {
  commands.push_back({"SELECT", kUnmodelledDatabase});
  commands.push_back({"HSET", marker(), "done", std::to_string(transactions_)});
  return library_->with_functions(std::move(commands));
}

Result<void> Mixer::write(Caller& caller, const types::Commands& commands, const Extras& extras) {
  if (!uses_transactions_) return write_plainly(caller, commands);
  ++transactions_;
  const types::Commands queued = with_marker(commands);
  TRY(caller.call({"SELECT", kUnmodelledDatabase}));
  TRY(caller.call({"WATCH", marker()}));
  if (!extras.before_multi.empty()) TRY(caller.call(extras.before_multi));
  TRY(caller.queue(queued));
  const bool is_overtaken = extras.beside_exec && generator_.below(2) == 0;
  if (is_overtaken) TRY(extras.beside_exec());
  unanswered_ = commands;
  exec_sent_ms_ = judge_.now_ms();
  TRY(caller.send({Words{"EXEC"}}));
  if (extras.beside_exec && !is_overtaken) TRY(extras.beside_exec());
  for (const WitnessPtr& witness : witnesses_) TRY(witness->meanwhile());
  const Result<protocol::Reply> reply = caller.receive("EXEC", kAnyError);
  if (outcome_of(reply) != ClientOutcome::kUnknown) unanswered_.clear();
  if (!reply) return error_of(reply);
  // A cluster may refuse after a late catch_up(), or if it has forgotten which keys were created. A lone node
  // may refuse only after a split, which its drill judges.
  if (is_null(*reply)) return fail(ErrorCode::kUnavailable, kRefusal);
  if (reply->elements.size() != queued.size())
    return corrupt("EXEC of {} commands -> {}", queued.size(), in_one_line(caller.last_reply()));
  judge_.ran_since(exec_sent_ms_, /*is_transaction=*/true);
  for (size_t i = 0; i < commands.size(); ++i) TRY(judge_.check(commands[i], reply->elements[i]));
  return {};
}

Result<void> Mixer::write_idle_keys(Caller& caller) {
  types::Commands writes{generator_.words_of("SELECT (<home>|<database>)")};
  for (uint64_t left = generator_.below(24); left > 0; --left)
    writes.push_back(generator_.words_of("SET <tag>idle<0..23> <value>|(DEL|INCR) <tag>idle<0..23>"));
  return write(caller, writes);
}

Result<void> Mixer::catch_up(const Client& client) {
  Caller& caller = client.caller;
  if (!unanswered_.empty() && !is_lost()) {
    TRY(caller.call({"SELECT", kUnmodelledDatabase}));
    TRY(caller.call({"HINCRBY", marker(), "changes", "1"}));
    if (TRY(caller.call({"HGET", marker(), "done"})).text == std::to_string(transactions_)) {
      judge_.ran_since(exec_sent_ms_, /*is_transaction=*/true);
      for (const Words& command : unanswered_) judge_.execute(command);
    }
    is_lost_ = judge_.has_new_eviction();  // The evicted key may be the marker.
    unanswered_.clear();
  }
  judge_.take_evictions();
  forbidden_.reset();
  judge_.model.limit_user(false);
  pass_near_deadlines(client.env, kUsualStep);
  if (is_alone() || is_lost()) return {};
  // The clocks of a cluster may stand still, so only the store can tell when a brief time to live is over.
  const auto [reads, last_ms] = judge_.model.expiring_by(judge_.now_ms() + kBriefMs);
  if (reads.empty()) return {};
  TRY(caller.send(reads));
  for (const Words& read : reads)
    if (TRY(caller.receive(read[0], {})).integer != 0) return not_yet("{} has not expired", read[1]);
  judge_.model.expire(last_ms);
  return {};
}

void Mixer::pass_near_deadlines(Env& env, Duration near) {
  for (; is_alone() && !is_lost(); near = kUsualStep) {
    const auto [reads, last_ms] = judge_.model.expiring_by(judge_.now_ms() + near / 1ms);
    if (reads.empty()) return;
    sleep_for(env, 1ms * (last_ms + judge_.clock_error_ms() - judge_.now_ms()));
    judge_.model.expire(last_ms);
  }
}

// --- A step

Result<void> Mixer::step(const Client& client, uint64_t bits) {
  generator_.begin_step(fold(seed_, bits));
  // The old release whose entries a node may write had no functions.
  if (uses(Feature::kFunctions, 4) && !has_previous_version()) TRY(library_->use(client.caller));
  if (uses(Feature::kFunctions, 32) && is_alone()) TRY(library_->check_dump(client.caller));
  pass_near_deadlines(client.env, kUsualStep);
  const bool is_limited = uses(Feature::kLimitedUser, 5), is_numbered = uses(Feature::kSession, 4),
             tracks = uses(Feature::kTrackingWriter, 5) && !has_previous_version(),
             expires = uses(Feature::kBriefLives, is_alone() ? 4 : 6) && uses_transactions_ && !client.is_at_rest;
  const OpenCaller connect = [&]() -> Result<Caller> {
    Caller caller = TRY(client.connect());
    caller.may_lose_session = !is_alone();  // Other clients' sessions may displace this one.
    if (is_limited && !forbidden_)
      TRY(caller.call({"ACL", "SETUSER", "limited", "on", "nopass", "+@all", "&*", types::kLimitedKeys}));
    if (is_limited) TRY(caller.call({"AUTH", "limited", "any"}));
    return caller;
  };
  std::optional<Caller> own;
  if (is_limited || is_numbered || tracks) own.emplace(TRY(connect()));
  Writer writer{client, own ? *own : client.caller, connect};
  if (is_numbered) {
    writer.resume = {"SESSION", "RESUME", std::to_string(TRY(own->call({"SESSION", "OPEN"})).integer)};
    TRY(own->call(writer.resume));
  }
  if (is_limited) forbidden_.emplace();
  TRY(write_among_witnesses(writer, tracks, expires));
  return expires && !is_alone() ? Result<void>() : read(client);
}

Result<void> Mixer::write_among_witnesses(Writer& writer, bool tracks, bool expires) {
  Env& env = writer.client.env;
  const Scene scene = scene_of(writer.client);
  const std::vector<WitnessPtr> witnesses = TRY(call_witnesses(scene, tracks ? &writer.caller : nullptr));
  witnesses_ = witnesses;
  const fiber::Finally forget(env.scheduler, [this] { witnesses_ = {}; });
  // So that faults, splits and elections come between the witnesses' reads and the writes.
  if (!witnesses.empty() && !scene.is_undisturbed() && generator_.below(2) == 0)
    sleep_for(env, 1ms * (64 << generator_.below(6)));
  judge_.take_evictions();
  // In a short series, a single command changes the key, so no other command hides a missing notification.
  max_writes_ = !witnesses.empty() && generator_.below(2) == 0 ? 2 + generator_.below(5) : SIZE_MAX;
  judge_.model.limit_user(forbidden_.has_value());
  TRY(write_somehow(writer, expires));
  // Outside of a transaction, reads and scripts that only read take other paths, which must heed the user, too.
  if (forbidden_ && !expires) std::ranges::move(generator_.draw(types::kReads), std::back_inserter(*forbidden_));
  // A forbidden command would abort the transaction, so those outside of scripts follow it.
  if (forbidden_ && !forbidden_->empty() && (is_alone() || !expires)) TRY(pipeline(writer.caller, *forbidden_));
  forbidden_.reset();
  judge_.model.limit_user(false);
  if (uses(Feature::kLivesOfSeconds, 8)) pass_near_deadlines(env, 5 * kUsualStep);
  witnesses_ = {};
  const types::Effects effects = judge_.model.take_effects();
  for (const WitnessPtr& witness : witnesses)
    if (effects.are_known && !is_lost()) TRY(witness->check(effects));
  return {};
}

Scene Mixer::scene_of(const Client& client) {
  const auto elections = [this] { return world_->trace().times_reached(Probe::election_won); };
  auto is_undisturbed = [=, this, is_at_rest = client.is_at_rest, before = elections()] {
    return is_alone() || (is_at_rest && elections() == before);
  };
  return {client.env, world_->trace(), client.connect, generator_, judge_, is_undisturbed, event_delay};
}

Result<std::vector<WitnessPtr>> Mixer::call_witnesses(const Scene& scene, Caller* tracking_writer) {
  const int64_t began_ms = judge_.now_ms();
  std::vector<WitnessPtr> witnesses;
  if (tracking_writer != nullptr)
    witnesses.push_back(TRY(cache_at_writer(scene, *tracking_writer, forbidden_.has_value())));
  if (uses(Feature::kCache, 3) && !has_previous_version()) witnesses.push_back(TRY(cache_keys(scene)));
  if (uses(Feature::kWatch, is_alone() ? 2 : 4)) witnesses.push_back(TRY(watch_key(scene)));
  if (uses(Feature::kEvents, is_alone() ? 2 : 4) && scene.is_undisturbed())
    witnesses.push_back(TRY(subscribe_to_events(scene)));
  if (uses(Feature::kLimitedUser, 8) && scene.is_undisturbed()) witnesses.push_back(TRY(revoke_user(scene)));
  if (uses(Feature::kLimitedUser, 16) && is_alone() && !has_previous_version())
    witnesses.push_back(TRY(cache_other_database(scene)));
  generator_.publishes = uses(Feature::kMessages, 4);
  if (generator_.publishes) witnesses.push_back(TRY(subscribe_to_messages(scene)));
  judge_.take_evictions();
  judge_.ran_since(began_ms);
  judge_.model.take_effects();
  return witnesses;
}

Result<void> Mixer::read(const Client& client) {
  pass_near_deadlines(client.env, kUsualStep);
  judge_.take_evictions();
  const std::string key = generator_.words_of("<key>")[0];
  types::Commands reads = generator_.draw(types::kReads);
  judge_.model.add_reads_of(std::stoll(select_home()[1]), key, generator_, reads);
  TRY(pipeline(client.caller, reads));
  if (generator_.below(4) != 0 || is_lost()) return {};
  const int64_t began_ms = judge_.now_ms();
  const auto ask = [&](const Words& command) { return client.caller.call(command); };
  Result<void> scanned = is_alone() && generator_.below(2) == 0 ? judge_.model.check_scan_of_keys(generator_, ask)
                                                                : judge_.model.check_scan(key, generator_, ask);
  judge_.ran_since(began_ms);
  return is_corrupt(scanned) && is_lost() ? Result<void>() : scanned;
}

Result<void> Mixer::audit(const Client& client) {
  TRY(library_->check(client.caller));
  pass_near_deadlines(client.env, kUsualStep);
  return pipeline(client.caller, judge_.model.reads_of_all(generator_));
}

// --- Ways to write

types::Commands Mixer::draw_writes() {
  types::Commands writes = generator_.draw(uses_transactions_ ? types::kBlocks : types::kChooses);
  writes.resize(std::min(writes.size(), max_writes_));
  if (!forbidden_) return writes;
  std::ranges::copy_if(writes, std::back_inserter(*forbidden_), types::is_forbidden);
  std::erase_if(writes, types::is_forbidden);
  return writes;
}

Result<void> Mixer::write_somehow(Writer& writer, bool expires) {
  if (expires) return write_and_expire(writer);
  // Several shards refuse these commands in a transaction that has keys.
  if (is_alone() && generator_.below(generator_.server().is_sharded ? 6 : 16) == 0) {
    if (generator_.below(2) == 0) TRY(deliver(writer, draw_writes()));
    const Words command = generator_.words_of("FLUSH(DB|ALL)|SWAPDB 0 <other database>|SCRIPT (FLUSH|LOAD return)");
    return write_plainly(writer.caller, {select_home(), command});
  }
  if (uses_transactions_ && uses(Feature::kWaiter, is_alone() ? 4 : 8)) return write_beside_waiters(writer);
  if (uses_transactions_ && uses(Feature::kReader, is_alone() ? 2 : 4)) return write_beside_reader(writer);
  return deliver(writer, draw_writes());
}

Result<void> Mixer::deliver(Writer& writer, const types::Commands& commands, const BesideExec& beside_exec) {
  if (writer.resume.empty()) return write(writer.caller, commands, {.beside_exec = beside_exec});
  return uses_transactions_ ? write_twice(writer, commands, beside_exec) : write_numbered(writer, commands);
}

Result<void> Mixer::write_beside_waiters(Writer& writer) {
  const std::string key = generator_.words_of("<own key>")[0];
  if (generator_.draw_wait(key).blocks.empty()) return deliver(writer, draw_writes());
  const Transact transact = [&](const types::Commands& commands) { return deliver(writer, commands); };
  // A BLMOVE to the string fails, and leaves its element to the next waiter.
  TRY(transact({select_home(), {"DEL", key}, generator_.words_of("SET <tag>short m0")}));
  const Scene scene = scene_of(writer.client);
  is_lost_ = true;
  TRY(scene.is_undisturbed() && !may_delay_waiters && generator_.below(2) == 0
          ? wait_in_queue(scene, transact, key)
          : wait_beside_writes(scene, transact, key, draw_writes()));
  is_lost_ = false;
  return {};
}

// The first reads may see the state before the transaction; the others see the state after it. Reads of different
// shards have no order. If the reads are a transaction, all see the same state.
Result<void> Mixer::write_beside_reader(Writer& writer) {
  Caller reader = TRY(writer.connect());
  types::Commands reads = generator_.draw(types::kReads);
  if (generator_.below(2) == 0) reads = {select_home(), generator_.read_whole({}), generator_.read_whole({})};
  // These keys are seldom in memory, so the reader waits in the middle of its reads, and the writer does not.
  reads.insert(reads.begin() + (std::ssize(reads) + 1) / 2,
               generator_.words_of("MGET <tag>short {{<tag>idle<0..23>}}"));
  if (forbidden_) std::erase_if(reads, types::is_forbidden);
  const int64_t began_ms = judge_.now_ms();
  types::Model before = judge_.model;
  const bool is_transaction = generator_.below(2) == 0;
  types::Commands sent = library_->with_functions(reads);
  if (is_transaction) TRY(reader.queue(std::exchange(sent, {Words{"EXEC"}})));
  TRY(deliver(writer, draw_writes(), [&] { return reader.send(sent); }));
  if (is_transaction) {
    const std::vector<protocol::Reply> replies = TRY(reader.receive("EXEC", kAnyError)).elements;
    TRY(demand(replies.size() == reads.size(), "EXEC of {} reads -> {}", reads.size(),
               in_one_line(reader.last_reply())));
    judge_.ran_since(began_ms);
    const auto is_before = [&](const Words& read, const auto& reply) { return before.check(read, reply).has_value(); };
    if (!before.set_clock(judge_.clock()) || std::ranges::equal(reads, replies, is_before)) return {};
    for (size_t at = 0; at < reads.size(); ++at) TRY(judge_.check(reads[at], replies[at]));
    return {};
  }
  for (bool is_before = true; const Words& read : reads) {
    const protocol::Reply reply = TRY(reader.receive(read[0], kAnyError));
    judge_.ran_since(began_ms);
    if (!before.set_clock(judge_.clock())) return {};
    const bool has_one_slot = generator_.tag().starts_with('{');
    is_before = (is_before || !has_one_slot) && before.check(read, reply);
    if (!is_before || read[0] == "SELECT") TRY(judge_.check(read, reply));
  }
  return {};
}

// The repetition must have no effect, and get the same replies unless those were too long to keep. It sends no
// message again, so PUBLISH counts no subscriber.
Result<void> Mixer::write_twice(Writer& writer, const types::Commands& commands, const BesideExec& beside_exec) {
  const Words number{"SESSION", "SEQ", std::to_string(++writer.sequence)};
  Caller& first = writer.caller;
  TRY(write(first, commands, {.beside_exec = beside_exec, .before_multi = number}));
  Caller second = TRY(writer.connect());
  for (const Words& command : {writer.resume, Words{"SELECT", kUnmodelledDatabase}, Words{"WATCH", marker()}, number})
    TRY(second.call(command));
  TRY(second.queue(with_marker(commands)));
  TRY(second.call({"EXEC"}, kAnyError));
  const bool is_long = first.last_reply().size() > writer.client.env.tuning.kept_reply_bytes / 2;
  return demand(is_long || generator_.publishes || second.last_reply() == first.last_reply(),
                "a session repeats {} as {}", in_one_line(first.last_reply()), in_one_line(second.last_reply()));
}

// Like write_twice(), but for single commands.
Result<void> Mixer::write_numbered(Writer& writer, const types::Commands& commands) {
  Caller& caller = writer.caller;
  is_lost_ = true;
  for (const Words& command : commands) {
    const bool is_numbered = command[0] != "PUBLISH" && types::rows_by_name().at(command[0])->access != types::kReads;
    const Words number{"SESSION", "SEQ", std::to_string(++writer.sequence)};
    if (is_numbered) TRY(caller.call(number));
    TRY(pipeline(caller, {command}));
    if (!is_numbered || generator_.below(2) == 0) continue;
    const std::string first = caller.last_reply();
    TRY(caller.call(number));
    TRY(caller.call(library_->with_functions({command})[0], kAnyError));
    TRY(demand(caller.last_reply() == first || first.size() > writer.client.env.tuning.kept_reply_bytes / 2,
               "a session repeats {} -> {} as {}", types::shown_words(command), in_one_line(first),
               in_one_line(caller.last_reply())));
  }
  is_lost_ = false;
  return {};
}

// More keys expire than one entry removes, so the next commands meet a key that has expired and is still stored.
Result<void> Mixer::write_and_expire(Writer& writer) {
  const Client& client = writer.client;
  const std::string key = generator_.words_of("<own key>")[0];
  const uint64_t ms = 1 + generator_.below(kBriefMs - 1);
  generator_.lifetimes.has_brief = generator_.below(2) == 0;
  types::Commands writes = draw_writes();
  generator_.lifetimes.has_brief = false;
  writes.push_back(select_home());
  for (size_t left = generator_.below(32); left > 0; --left)
    writes.push_back({"PSETEX", fmt::format("{}brief{}", generator_.tag(), left), std::to_string(ms), "v"});
  const bool has_fields = key.contains("hash") && !has_previous_version() && generator_.below(4) != 0;
  const std::string form =
      fmt::format("{}PEXPIRE <key> {} {}", has_fields ? "H" : "", ms + 1, has_fields ? "<fields>" : "");
  for (uint64_t left = generator_.below(5); left > 0; --left) writes.push_back(generator_.words_of(form, key));
  TRY(deliver(writer, writes));
  if (!is_alone()) return {};  // catch_up() waits
  Caller watcher = TRY(client.connect());
  TRY(watcher.call(select_home()));
  TRY(watcher.call({"WATCH", key}));
  const bool was_alive = TRY(watcher.call({"EXISTS", key})).integer == 1;
  pass_near_deadlines(client.env, kUsualStep);
  if (generator_.below(2) == 0)
    TRY(pipeline(writer.caller,
                 {select_home(), generator_.words_of("(STRLEN|HLEN|LLEN|SCARD|ZCARD|XLEN) (<key>|<tag>brief1)", key)}));
  if (was_alive && !judge_.model.has(std::stoll(select_home()[1]), key) && !is_lost() && generator_.below(2) == 0)
    TRY(demand(is_null(TRY(watcher.transact({generator_.words_of("(EXISTS|DEL) <tag>absent")}))),
               "EXEC ignores the expiry of the watched {}", key));
  return generator_.below(2) == 0 && !forbidden_ ? audit(client) : deliver(writer, draw_writes());
}

}  // namespace mneme::sim
