#include "core/service/transactions/coordinator.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/store_probes.h"
#include "core/base/store_sites.h"
#include "core/kv/errors.h"
#include "core/kv/refusal_sentences.h"
#include "core/replica/applier.h"
#include "core/replica/long_requests.h"
#include "core/replica/observer.h"
#include "core/transport/backoff.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

constexpr unsigned kNodeBitsOfAge = 16;

// The named keys of a unit, each with its token of WATCH, if any.
std::vector<kv::WantedPart> named_parts(std::span<Request* const> unit) {
  std::map<kv::FetchedKeys::Name, std::string_view> tokens;
  for (const Request* request : unit) {
    kv::for_each_key(*request->spec, request->args(), [&](std::string_view key) {
      std::string_view& token = tokens[{std::string(key), request->meta.database}];
      if (request->spec->is(kv::kInternal)) token = request->words.back();
    });
  }
  std::vector<kv::WantedPart> parts;
  parts.reserve(tokens.size());
  for (const auto& [name, token] : tokens)
    parts.push_back({.database = name.second, .key = name.first, .token = std::string(token)});
  return parts;
}

std::optional<std::string_view> first_key_of(std::span<Request* const> unit) {
  std::optional<std::string_view> first;
  for (const Request* request : unit)
    kv::for_each_key(*request->spec, request->args(), [&](std::string_view key) { first = first.value_or(key); });
  return first;
}

// Simulated transactions are so short that faults and splits hardly ever meet one.
void rarely_dawdle(Env& env, const Config& config, uint64_t cause) {
  if (env.random.rarely(Site::kSlowLoan, cause))
    env.clock.sleep_for(env.scheduler, env.random.draw_below(config.election_timeout / 2, Site::kSlowLoan, cause, 0));
}

}  // namespace

// What stays the same over all attempts of a unit.
struct Coordinator::Unit {
  void settle(Outcome outcome, std::string_view text) const {
    for (Request* request : requests) request->settle(outcome, text);
  }
  Instant end_of_step(Instant now) const { return std::min(deadline, now + longest_step); }

  std::span<Request* const> requests;
  Instant deadline;
  kv::Age age = 0;
  kv::PrivateUnit runnable;
  std::optional<std::string_view> first_key;
  std::vector<kv::WantedPart> parts;
  Duration longest_step;  // for which a transaction keeps its locks while it waits for a participant
  CommitAttempt::Obstacle obstacle;
  size_t listed_bytes = 0;
  bool is_slow = false;
  bool is_large = false;
  bool has_had_turn = false;
};

// The transaction is open while a fiber has a pointer to this object.
struct Coordinator::OpenAttempt {
  OpenAttempt(fiber::Scheduler& scheduler, std::set<uint64_t>& all, const CommitAttempt::Context& context,
              const kv::TransactionId& id, kv::Age age)
      : all(all), attempt(context, id, age), closed(std::make_shared<fiber::Condition>(scheduler)) {
    all.insert(id.number);
  }
  ~OpenAttempt() {
    all.erase(attempt.id().number);
    closed->notify_all();
  }
  OpenAttempt(const OpenAttempt&) = delete;
  OpenAttempt& operator=(const OpenAttempt&) = delete;

  std::set<uint64_t>& all;
  CommitAttempt attempt;
  std::shared_ptr<fiber::Condition> closed;
  std::unique_ptr<KeyQueues::Place> large_turn;  // may be null
};

Coordinator::Coordinator(Env& env, const Config& config, const Identity& identity, const MapCache& map,
                         ShardCalls& calls, replica::Storage& storage, replica::ReplyMemory& reply_memory, Lister list)
    : env_(env),
      config_(config),
      identity_(identity),
      map_(map),
      calls_(calls),
      storage_(storage),
      reply_memory_(reply_memory),
      list_(std::move(list)),
      queues_(env, 2 * config.heartbeat_interval),
      large_turns_(env, config.request_timeout),
      last_number_(env.random.draw(Site::kRequestNumbers, identity.node.value, 2)) {}

size_t Coordinator::most_bytes() const {
  return std::min<size_t>(env_.tuning.loan_bytes, storage_.read_budget.bytes / 4);
}

// A sorted set has each member in two trees.
size_t Coordinator::most_fetched_bytes() const {
  return std::min<size_t>(2 * env_.tuning.loan_bytes, storage_.read_budget.bytes / 4);
}

bool Coordinator::execute(std::span<Request* const> requests, Instant deadline) {
  const kv::Age ticks = (news_.newest_age >> kNodeBitsOfAge) + 1;
  news_.newest_age = ticks << kNodeBitsOfAge | identity_.node.value % (1U << kNodeBitsOfAge);
  Unit unit{.requests = requests,
            .deadline = deadline,
            .age = news_.newest_age,
            .runnable = {.cluster_version = map_.map().cluster_version(),
                         .pick = mix(++last_number_),
                         .budget = storage_.read_budget},
            .first_key = first_key_of(requests),
            .parts = named_parts(requests),
            .longest_step = config_.election_timeout / 2};
  if (requests.size() > 1 && !(requests.front()->meta.flags & kv::kInTransaction))
    unit.runnable.budget.work = unit.runnable.budget.base_work = env_.tuning.loan_work;
  for (const Request* request : requests) {
    unit.runnable.commands.push_back({request->args(), request->meta});
    if (!request->audience.empty()) unit.runnable.audience = request->audience;
  }
  std::set<uint64_t> hashes;
  for (const kv::WantedPart& part : unit.parts) hashes.insert(kv::hash_of_key(part.key));
  KeyQueues::Place place(queues_, std::move(hashes));
  place.wait(deadline);
  for (Backoff backoff; scope_ != nullptr && env_.clock.now() + Backoff::kFirstPause < unit.deadline;
       ++counts.restarts) {
    std::shared_ptr<OpenAttempt> open = open_attempt(unit);
    const kv::TransactionId id = open->attempt.id();
    const std::shared_ptr<fiber::Condition> closed = open->closed;
    const Ending ending = make_attempt(unit, std::exchange(open, nullptr));
    if (ending == Ending::kSettled || ending == Ending::kRefused) return ending == Ending::kSettled;
    // Without locks, so a shard that has no majority blocks no keys of others meanwhile.
    const CommitAttempt::Obstacle obstacle = std::exchange(unit.obstacle, {});
    if (obstacle.group && !calls_.await(obstacle.group, {{id, unit.age}}, obstacle.keys, unit.deadline)) break;
    if (ending == Ending::kRestartLater && !backoff.sleep(env_, unit.deadline)) break;
    // Otherwise the next attempt could meet the locks of this one, and leave its own for the attempt after it.
    closed->wait_until(env_.clock.timers(), unit.deadline, [&] { return !is_open(id); });
  }
  unit.settle(Outcome::kNotDone, "its keys could not be locked in time");
  return true;
}

// Suspends until a large transaction has its turn.
std::shared_ptr<Coordinator::OpenAttempt> Coordinator::open_attempt(Unit& unit) {
  auto turn = unit.is_large ? std::make_unique<KeyQueues::Place>(large_turns_, std::set<uint64_t>{0}) : nullptr;
  if (turn && std::exchange(unit.has_had_turn, true)) {
    turn->wait(unit.deadline);
  } else if (turn) {
    constexpr int kTimeoutsOfQueue = 8;  // as for the longest request (core/replica/long_requests.h)
    turn->wait(env_.clock.now() + kTimeoutsOfQueue * config_.request_timeout);
    unit.longest_step = config_.request_timeout / 2;
    unit.deadline = std::max(unit.deadline, env_.clock.now() + 2 * config_.request_timeout);
  }
  const GroupId primary = unit.first_key ? map_.map().owner_of_key(*unit.first_key) : map_.map().owner_of(0);
  const auto round = news_.rounds.find(primary);
  const kv::TransactionId id{primary, round != news_.rounds.end() ? round->second : 0, identity_.node, ++last_number_};
  const CommitAttempt::Context context{env_.tuning, env_.trace, news_,
                                       unit.is_large ? most_fetched_bytes() : large_bytes()};
  auto open = std::make_shared<OpenAttempt>(env_.scheduler, open_, context, id, unit.age);
  open->large_turn = std::move(turn);
  return open;
}

Coordinator::Ending Coordinator::make_attempt(Unit& unit, const std::shared_ptr<OpenAttempt>& open) {
  CommitAttempt& attempt = open->attempt;
  UnitScripts scripts(unit.requests, script_cache_, env_.tuning.eval_script_bytes);
  attempt.want(unit.parts, scripts.wanted());
  CommitAttempt::Answer gathered = gather(unit, attempt);
  if (gathered != CommitAttempt::Answer::kTaken) return stop(unit, open, gathered);
  auto learnt = scripts.complete(attempt.fetched().scripts, calls_, map_.map(), unit.end_of_step(env_.clock.now()));
  if (!learnt) return stop(unit, open, CommitAttempt::Answer::kBroken);
  for (;;) {
    kv::PrivateResult result = run(unit, attempt.fetched());
    if (result.is_slow) continue;
    if (result.wanted_listing) return add_listing(unit, open, std::move(*result.wanted_listing));
    if (result.over_budget) {
      unlock(open, 0);
      return refuse(unit, result.over_budget);
    }
    if (result.wanted.empty()) return commit(unit, open, std::move(result), std::move(*learnt));
    attempt.want(std::move(result.wanted));
    gathered = gather(unit, attempt);
    if (gathered != CommitAttempt::Answer::kTaken) return stop(unit, open, gathered);
  }
}

kv::PrivateResult Coordinator::run(Unit& unit, const kv::FetchedKeys& fetched) {
  const auto spend = [this](uint64_t work) {
    storage_.tidy();
    env_.clock.spend(Duration(work));
  };
  const kv::Pauses pauses{[&](uint64_t work) {
                            spend(work);
                            env_.scheduler.yield();
                          },
                          [this] { env_.scheduler.throw_if_cancelled(); }};
  std::optional<replica::SlowLane::Turn> turn;
  if (unit.is_slow) turn.emplace(storage_.slow_lane);
  unit.runnable.wanted_effects = storage_.announcer.wanted(/*is_responsible=*/true);
  kv::PrivateResult result = kv::run_privately(storage_.resources, unit.runnable, fetched, turn ? &pauses : nullptr);
  turn.reset();
  unit.is_slow |= result.is_slow;
  spend(result.work);
  if (result.work > env_.tuning.turn_work) env_.scheduler.yield();
  return result;
}

// kWait, kAskAgain: the time for this step is over.
CommitAttempt::Answer Coordinator::gather(const Unit& unit, CommitAttempt& attempt) {
  const Instant deadline = unit.end_of_step(env_.clock.now());
  for (Backoff backoff;;) {
    std::optional<ShardBatches> batches = attempt.ask(calls_.owners());
    if (!batches) return CommitAttempt::Answer::kTooLarge;
    calls_.send(*batches, deadline);
    const CommitAttempt::Answer answer = attempt.take(*batches);
    if (answer == CommitAttempt::Answer::kAskAgain && backoff.sleep(env_, deadline)) continue;
    if (answer != CommitAttempt::Answer::kWait) return answer;
    const auto& [participant, keys] = attempt.obstacle();
    ++counts.waits;
    env_.trace.reached(Probe::loan_waited);
    if (config_.observer != nullptr) config_.observer->transaction_waits(attempt.id(), participant);
    const kv::Await await{.claim = {attempt.id(), unit.age}, .keeps_locks = true};
    if (!calls_.await(participant, await, keys, deadline) || env_.clock.now() >= deadline) return answer;
  }
}

// A listing waits for all locks, so the transaction ends first.
Coordinator::Ending Coordinator::add_listing(Unit& unit, const std::shared_ptr<OpenAttempt>& open,
                                             kv::ListingCall call) {
  unlock(open, 0);
  Request listing(call.words);
  listing.meta.database = call.database;
  listing.covers_all_shards = true;
  if (listing.spec->traits.gather == kv::Gather::kCursor)
    listing.words.insert(listing.words.end(), {"count", "4096"});  // as on one shard
  list_(listing);
  if (listing.outcome != Outcome::kDone) return Ending::kRestartLater;
  unit.listed_bytes += listing.text.size();
  if (unit.listed_bytes > most_bytes()) return refuse(unit, over_limit(most_bytes()));
  unit.runnable.listings[std::move(call)] = std::move(listing.text);
  return Ending::kRestart;
}

Coordinator::Ending Coordinator::stop(Unit& unit, const std::shared_ptr<OpenAttempt>& open, CommitAttempt::Answer why) {
  const bool gives_way = why == CommitAttempt::Answer::kGiveWay;
  unlock(open, gives_way ? unit.age : 0);
  if (why == CommitAttempt::Answer::kTooLong && !std::exchange(unit.is_large, true)) return Ending::kRestart;
  if (why >= CommitAttempt::Answer::kTooLong)
    return refuse(unit, over_limit(why == CommitAttempt::Answer::kTooLong ? most_fetched_bytes() : most_bytes()));
  if (why == CommitAttempt::Answer::kBroken) return Ending::kRestartLater;
  unit.obstacle = open->attempt.obstacle();
  if (gives_way)
    env_.trace.reached(Probe::loan_gave_way);
  else
    unit.longest_step *= 2;  // the participant may only be slow
  return Ending::kRestart;
}

Coordinator::Ending Coordinator::refuse(Unit& unit, const kv::Refusal& refusal) {
  unit.settle(Outcome::kDone, {});
  for (Request* request : unit.requests) request->refuse(refusal);
  return Ending::kRefused;
}

Coordinator::Ending Coordinator::commit(Unit& unit, const std::shared_ptr<OpenAttempt>& open, kv::PrivateResult result,
                                        std::vector<kv::ScriptEntry> scripts) {
  const kv::TransactionId& id = open->attempt.id();
  const kv::CommandMeta& meta = unit.requests.front()->meta;
  size_t bytes = 0;
  for (const auto& [key, changes] : result.changes) bytes += key.size() + changes.size();
  if (bytes > most_bytes()) return stop(unit, open, CommitAttempt::Answer::kTooLarge);
  const std::string kept = meta.session
                               ? kv::encode_for_session(result.replies, rules_of(unit.runnable.cluster_version),
                                                        env_.tuning.kept_reply_bytes)
                               : "";
  std::vector<kv::TransactionId> finished;
  if (auto some = finished_.extract(id.primary)) finished = std::move(some.mapped());
  Request run = open->attempt.commit(std::move(result.changes),
                                     {.finished = std::move(finished), .scripts = std::move(scripts), .replies = kept},
                                     unit.first_key, meta);
  rarely_dawdle(env_, config_, 2 * id.number);
  // Fetching may have taken most of a large transaction's time, and a COMMIT without an answer leaves the client in
  // doubt.
  Duration least_wait =
      unit.is_large ? replica::timeouts_for(std::array{&run}) * config_.request_timeout : config_.election_timeout;
  // The commands of a pipeline have a short deadline for sharing their locks, which must not bound their commit.
  if (unit.requests.size() > 1 && !(meta.flags & kv::kInTransaction))
    least_wait = std::max(least_wait, config_.request_timeout);
  calls_.send(id.primary, {&run}, std::max(unit.deadline, env_.clock.now() + least_wait));

  const CommitAttempt::State state = open->attempt.take_commit(run);
  unlock(open, state == CommitAttempt::State::kOldRound ? unit.age : 0);
  switch (state) {
    case CommitAttempt::State::kCommitted: deliver(unit, open->attempt.fetched(), result); break;
    case CommitAttempt::State::kInDoubt: unit.settle(Outcome::kUnknown, run.text); break;
    case CommitAttempt::State::kOldRound: return Ending::kRestart;
    case CommitAttempt::State::kOpen:
      if (!meta.session) return Ending::kRestartLater;
      unit.settle(Outcome::kNotDone, "the session has not admitted the command");
  }
  return Ending::kSettled;
}

void Coordinator::deliver(Unit& unit, const kv::FetchedKeys& fetched, kv::PrivateResult& result) {
  env_.trace.reached(Probe::loan_committed);
  const size_t units = unit.requests.front()->meta.flags & kv::kInTransaction ? 1 : unit.requests.size();
  counts.committed += units;
  if (fetched.values.size() > 1)
    counts.crossings.add(fetched.values.begin()->first.first, fetched.values.rbegin()->first.first, units);
  size_t reply_bytes = 0;
  for (size_t at = 0; Request * request : unit.requests) {
    const std::string_view reply = result.replies.text(at);
    request->settle(Outcome::kDone, {});
    request->refusal = result.replies.refusal(at++);
    if (!reply_memory_.has_room(*request->spec, reply.size(), reply_bytes))
      reply_memory_.refuse(*request->spec, request->text);
    else if (unit.requests.size() == 1)
      request->text = std::move(result.replies.buffer());
    else
      request->text = reply;
    if (request->spec->is(kv::kScript) && !request->refusal) kv::mark_script_error(request->text, map_.map().rules());
    reply_memory_.keep(*request, std::exchange(reply_bytes, reply_bytes + request->text.size()));
  }
  unit.requests.front()->published = std::move(result.effects.messages);
  storage_.announcer.announce(result.effects, /*is_responsible=*/true, unit.requests.back()->connection);
}

void Coordinator::unlock(const std::shared_ptr<OpenAttempt>& open, kv::Age reserving) {
  scope_->spawn("loan return", [this, open, reserving] {
    const kv::TransactionId& id = open->attempt.id();
    rarely_dawdle(env_, config_, 2 * id.number + 1);
    Unlocking unlocking = open->attempt.unlock(reserving);
    const Duration timeout = open->large_turn ? config_.request_timeout : config_.election_timeout;
    const bool is_unlocked = calls_.unlock(unlocking, env_.clock.now() + timeout);
    if (is_unlocked && unlocking.has_changes()) finished_[id.primary].push_back(id);
  });
}

void Coordinator::report_finished() {
  ShardBatches batches;
  for (const auto& [primary, ids] : std::exchange(finished_, {})) batches[primary].push_back(forget_request(ids));
  if (!batches.empty()) calls_.send(batches, env_.clock.now() + config_.election_timeout);
}

}  // namespace mneme::node
