#include "core/service/transactions/coordinator.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/fiber/scope.h"
#include "core/kv/executor/blocker.h"
#include "core/kv/replies/errors.h"
#include "core/kv/replies/refusal_messages.h"
#include "core/replica/applier.h"
#include "core/replica/long_requests.h"
#include "core/replica/observer.h"
#include "core/store/probes.h"
#include "core/store/sites.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

constexpr unsigned kNodeBitsOfAge = 16;

// After this many long or unanswered waits, a group dissolves, because it may have a member whose key stays locked.
// Short waits do not count, because a group that dissolves leaves reservations behind, which stall their keys.
constexpr size_t kSlowWaitsOfGroup = 3;
constexpr size_t kRestOfCommitBytes = 128 * limits::kKiB;
// These two name queues in KeyQueues, in place of key hashes.
constexpr uint64_t kQueueOfEscalations = 0;
constexpr uint64_t kQueueOfWideUnits = 1;

// True if the request has certainly had no effect, so it may be executed.
bool is_unexecuted(const Request& request) {
  return request.outcome == Outcome::kPending || request.outcome == Outcome::kNotDone;
}

// A script without named keys queues with the other calls of that script.
std::vector<uint64_t> queues_of(std::span<Request* const> unit, std::span<const kv::WantedPart> parts) {
  std::vector<uint64_t> hashes;
  for (const kv::WantedPart& part : parts) hashes.push_back(kv::hash_of_key(part.key));
  if (parts.empty() && unit.front()->spec->is(kv::kScript)) hashes.push_back(CrossingScripts::name_of(*unit.front()));
  return hashes;
}

// True for a unit that needs many shards. Such units need the same shards even if they have no key in common, so they
// gain by sharing their commits.
bool is_wide(std::span<const kv::WantedPart> parts, const shard::Map& map) {
  constexpr size_t kLeastShards = 3;
  constexpr size_t kMaxKeys = 128;  // a longer unit would keep the others waiting
  if (parts.size() < kLeastShards || parts.size() > kMaxKeys) return false;
  std::set<GroupId> shards;
  return std::ranges::any_of(parts, [&](const kv::WantedPart& part) {
    shards.insert(map.owner_of_key(part.key));
    return shards.size() == kLeastShards;
  });
}

bool needs_shard_locks(const Request* request) {
  return kv::needs_shard_locks(*request->spec, /*is_in_transaction=*/true);
}

size_t count_named_keys(std::span<Request* const> requests) {
  size_t keys = 0;
  for (const Request* request : requests)
    kv::for_each_key(*request->spec, request->args(), [&](std::string_view) { ++keys; });
  return keys;
}

size_t bytes_of_commit(const CommitAttempt& attempt, const kv::PrivateResult& result,
                       const std::vector<kv::ScriptEntry>& scripts) {
  constexpr size_t kBytesOfRelease = 16;
  size_t bytes = attempt.key_bytes();
  for (const auto& [key, changes] : result.changes)
    bytes += changes.size() + (attempt.is_escalated() ? key.size() + kBytesOfRelease : 0);
  for (const kv::ShardCommand& command : result.shard_commands)
    for (const std::string& word : command.words) bytes += word.size();
  for (const kv::ScriptEntry& script : scripts) bytes += script.value.size();
  return bytes;
}

// Simulated transactions are so short that faults and splits hardly ever meet one.
void rarely_dawdle(Env& env, Duration longest, uint64_t cause) {
  if (env.random.rarely(Site::kSlowCommit, cause))
    env.clock.sleep_for(env.scheduler,
                        env.random.draw_below(std::min<Duration>(longest, 1s), Site::kSlowCommit, cause, 0));
}

}  // namespace

// The state that lasts over all attempts of a unit.
struct Coordinator::Unit {
  Instant end_of_step(Instant now) const { return std::min(budget.deadline(), now + longest_step); }
  bool is_listing() const {
    return !(requests.front()->meta.flags & kv::kInTransaction) && requests.front()->spec->lists();
  }
  bool had_group() const { return members > 1; }  // If so, the blocker may concern another member.

  std::span<Request* const> requests;
  Need need;
  std::vector<kv::WantedPart> parts;
  KeyQueues::Place& place;
  RequestBudget& budget;
  const NodeCall& ask_node;
  bool escalates = false;
  Duration longest_step;  // How long a transaction keeps its locks while it waits for a participant.
  kv::Age age = 0;
  kv::PrivateUnit runnable;
  CommitAttempt::Blocker blocker;
  size_t answer_bytes = 0;     // The size of the answers in `runnable`.
  size_t slow_waits = 0;       // Long or unanswered waits of the unit's groups.
  size_t members = 0;          // The size of the group in the unit's last attempt.
  bool keys_are_free = false;  // The keys for which the unit has waited are free.
  bool is_slow = false;
  bool is_large = false;
  bool unlocks_early = true;  // see list_under_locks()
  bool has_asked_node = false;
};

// The transaction is open while a fiber has a pointer to this object.
struct Coordinator::OpenAttempt {
  OpenAttempt(fiber::Scheduler& scheduler, std::set<uint64_t>& all, TransactionMemory& memory, uint64_t number)
      : all(all), number(number), share(memory), closed(std::make_shared<fiber::Condition>(scheduler)) {
    const bool is_new = all.insert(number).second;
    CHECK(is_new);
  }
  ~OpenAttempt() {
    all.erase(number);
    closed->notify_all();
  }
  OpenAttempt(const OpenAttempt&) = delete;
  OpenAttempt& operator=(const OpenAttempt&) = delete;

  std::set<uint64_t>& all;
  const uint64_t number;
  TransactionMemory::Share share;
  std::unique_ptr<CommitAttempt> attempt;  // null until it has its share
  std::shared_ptr<fiber::Condition> closed;
  bool is_unlocking = false;  // unlock() was called, which is the last step
};

// The parts of the current attempt.
struct Coordinator::Try {
  Unit& unit;
  CommitGroup& group;
  const std::shared_ptr<OpenAttempt>& open;
  CommitAttempt& attempt;
  std::optional<std::string_view> primary_key;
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
      queues_(env),
      memory_(env, storage),
      last_number_(env.random.draw(Site::kRequestNumbers, identity.node.value, 2)) {}

bool Coordinator::has_lately_crossed(std::span<Request* const> unit) const {
  const auto has_crossed = [this](const Request* request) { return crossing_scripts_.has(*request); };
  return !crossing_scripts_.is_empty() && std::ranges::any_of(unit, has_crossed) && may_share_commit(unit);
}

bool Coordinator::execute(std::span<Request* const> requests, RequestBudget& budget, Need need,
                          const NodeCall& ask_node) {
  const bool escalates = count_units(requests) == 1 && (std::ranges::any_of(requests, needs_shard_locks) ||
                                                        count_named_keys(requests) > memory_.max_keys());
  std::vector<kv::WantedPart> parts = named_parts(requests);
  std::vector<uint64_t> queues = escalates ? std::vector{kQueueOfEscalations} : queues_of(requests, parts);
  if (!escalates && is_wide(parts, map_.map()) && may_share_commit(requests)) queues.push_back(kQueueOfWideUnits);
  KeyQueues::Place place(queues_, std::move(queues), budget);
  if (!escalates && may_share_commit(requests)) place.shared_requests = requests;
  // Escalations need the same shards, so one that overtakes only adds its refusals to the log of each.
  if (!place.wait(escalates ? config_.election_timeout : 2 * config_.heartbeat_interval)) return true;

  const kv::Age ticks = (participant_info_.newest_age >> kNodeBitsOfAge) + 1;
  participant_info_.newest_age = ticks << kNodeBitsOfAge | identity_.node.value % (1U << kNodeBitsOfAge);
  Unit unit{.requests = requests,
            .need = need,
            .parts = std::move(parts),
            .place = place,
            .budget = budget,
            .ask_node = ask_node,
            .escalates = escalates,
            .longest_step = config_.election_timeout / 2,
            .age = participant_info_.newest_age,
            .runnable = {.pick = mix(++last_number_)}};
  const Ending ending = keep_attempting(unit);
  CHECK(ending != Ending::kTimeout || is_unexecuted(*requests.front()));
  if (ending == Ending::kTimeout)
    for (Request* request : requests) request->settle(Outcome::kNotDone, "its keys could not be locked in time");
  CHECK(requests.front()->outcome != Outcome::kPending);
  CHECK(requests.front()->outcome == requests.back()->outcome);
  return ending != Ending::kRefused;
}

void Coordinator::note_refusal(const kv::Refusal& refusal) {
  ++counts.refused;
  storage_.announcer.limits.add(kv::error_message_of(refusal), env_.clock.now());
}

Coordinator::Ending Coordinator::keep_attempting(Unit& unit) {
  for (; scope_ != nullptr && unit.budget.has_time(); ++counts.restarts) {
    // Otherwise a shard without a quorum would freeze all others, again and again.
    const bool needs_meta = !unit.requests.front()->meta.session;
    if (unit.escalates && !calls_.do_all_shards_answer(needs_meta, unit.budget.deadline())) {
      if (!unit.budget.retry()) break;
      continue;
    }
    auto open = std::make_shared<OpenAttempt>(env_.scheduler, open_, memory_, ++last_number_);
    const Ending ending = open_attempt(unit, open);
    if (ending != Ending::kRestart && ending != Ending::kRestartLater) return ending;
    const kv::TransactionId id = open->attempt->id();
    const std::shared_ptr<fiber::Condition> closed = std::exchange(open, nullptr)->closed;
    if (!await_blocker(unit, id)) break;
    if (ending == Ending::kRestartLater && !unit.budget.retry()) break;
    // Otherwise the next attempt could meet the locks of this one, and leave its own for the attempt after it. But a
    // shard that only another member needs must not hold this unit up.
    const Instant until = unit.had_group() ? env_.clock.now() + config_.heartbeat_interval : unit.budget.deadline();
    closed->wait_until(env_.clock.timers(), until, [&] { return !is_open(id); });
  }
  return Ending::kTimeout;
}

// Waits for the blocker of the last attempt. The unit holds no locks meanwhile, so a shard without a majority blocks no
// keys of other shards. Returns false if the time is over.
bool Coordinator::await_blocker(Unit& unit, const kv::TransactionId& id) {
  const CommitAttempt::Blocker blocker = std::exchange(unit.blocker, {});
  if (!blocker.group) return true;
  if (unit.escalates) {
    // If no lock is in the way, other transactions go first, so pause before the next attempt.
    const bool goes_on = blocker.lock_id != 0
                             ? calls_.await(blocker.group, {.lock_id = blocker.lock_id}, {}, unit.budget.deadline())
                             : unit.budget.retry();
    if (goes_on) excuse_wait(unit);
    return goes_on;
  }
  const Instant begun = env_.clock.now();
  const bool has_answered = calls_.await(blocker.group, {{id, unit.age}}, blocker.keys,
                                         unit.had_group() ? unit.end_of_step(begun) : unit.budget.deadline());
  unit.keys_are_free = env_.clock.now() < begun + config_.heartbeat_interval;
  if (unit.had_group() && !(has_answered && unit.keys_are_free)) ++unit.slow_waits;
  if (has_answered) excuse_wait(unit);
  return has_answered || unit.had_group();
}

// Counts the wait as progress while all shards serve. Call this after an answer of a participant.
void Coordinator::excuse_wait(Unit& unit) {
  if (calls_.excuse_wait(unit.budget)) unit.place.pass_time();
}

// Extends the deadlines after the unit has fetched or computed much, because that is no outage.
void Coordinator::note_progress(Try& one) {
  if (!one.unit.budget.has_aged()) return;
  one.unit.budget.note_progress();
  one.unit.place.pass_time();
  one.open->share.pass_time();
}

// A session finds its replies at the shard to which its retry goes.
GroupId Coordinator::primary_of(const Unit& unit, std::optional<std::string_view> key) const {
  const Request& first = *unit.requests.front();
  if (unit.escalates && !first.meta.session) return shard::kMetaGroup;
  return key ? map_.map().owner_of_key(*key) : map_.map().owner_of(first.slot);
}

Coordinator::Ending Coordinator::open_attempt(Unit& unit, const std::shared_ptr<OpenAttempt>& open) {
  CHECK(is_unexecuted(*unit.requests.front()));
  CHECK(is_unexecuted(*unit.requests.back()));
  if (!open->share.wait(unit.is_large, unit.budget)) return Ending::kTimeout;

  CommitGroup group(queues_, unit.place, unit.requests, {env_.tuning.shared_units, sub_batch_bytes()});
  if (group.members() < unit.members) env_.trace.reached(Probe::group_shrank);
  unit.members = group.members();
  const std::optional<std::string_view> key = group.primary_key();
  const GroupId primary = primary_of(unit, key);
  const auto round = participant_info_.rounds.find(primary);
  const kv::TransactionId id{primary, round != participant_info_.rounds.end() ? round->second : 0, identity_.node,
                             open->number};
  const CommitAttempt::Context context{env_.tuning, env_.trace, participant_info_, memory_.small_bytes(),
                                       memory_.max_keys()};
  open->attempt = std::make_unique<CommitAttempt>(context, id, unit.age);
  Try one{unit, group, open, *open->attempt, primary != shard::kMetaGroup ? key : std::nullopt};
  if (unit.is_large) give_room(one);
  if (!unit.escalates && meets_hot_key(one)) return Ending::kRestart;

  const Answer locked = unit.escalates ? lock_shards(one) : Answer::kTaken;
  const Ending ending = locked != Answer::kTaken ? stop(one, locked)
                        : unit.is_listing()      ? list_under_locks(one)
                                                 : make_attempt(one);
  CHECK(open->is_unlocking);  // otherwise its keys stay locked until the resolver finds them
  return ending;
}

// Raises the limits for a transaction that is large from now on.
void Coordinator::give_room(Try& one) {
  one.attempt.allow(memory_.max_fetched_bytes());
  one.unit.longest_step = std::max<Duration>(one.unit.longest_step, config_.request_timeout / 2);
}

Coordinator::Answer Coordinator::lock_shards(Try& one) {
  CHECK(one.group.members() == 1);
  const auto waits_for_restore = [](const Request* request) { return kv::waits_for_restore(*request->spec); };
  ShardBatches batches =
      one.attempt.ask_for_shards(map_.map(), std::ranges::none_of(one.unit.requests, waits_for_restore));
  const Instant sent = env_.clock.now();
  calls_.send(batches, one.unit.end_of_step(sent));
  // A shard that has none of the unit's keys must not set the unit's time, just as without escalation.
  const std::optional<std::string_view> key = one.group.primary_key();
  const Answer answer =
      one.attempt.take_shards(batches, {sent, env_.clock.now()}, key ? map_.map().owner_of_key(*key) : GroupId());
  env_.trace.reached(answer == Answer::kTaken ? Probe::shards_locked : Probe::shard_lock_refused);
  one.unit.place.touch();
  if (answer != Answer::kTaken) return answer;
  ++counts.escalations;
  note_progress(one);
  return answer;
}

// The max time for which all shards stay locked while one of them does not answer.
Duration Coordinator::longest_listing(const Unit& unit) const {
  return std::max<Duration>(unit.longest_step, config_.request_timeout / 2);
}

// A shard needs the lock only until it has a snapshot of its keys, and refuses the listing if the lock has gone by
// then. So a long KEYS stops other clients only for a moment, and needs no COMMIT.
Coordinator::Ending Coordinator::list_under_locks(Try& one) {
  Unit& unit = one.unit;
  Request& request = *unit.requests.front();
  Request listing(*request.spec, request.args(), request.meta.for_read());
  const bool unlocks_early = std::exchange(unit.unlocks_early, false);
  const Instant deadline = env_.clock.now() + (unlocks_early ? config_.request_timeout : longest_listing(unit));
  bool is_done = false;
  (void)fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    if (unlocks_early)
      scope.spawn_daemon("early unlock", [&] {
        env_.clock.sleep_for(env_.scheduler, config_.heartbeat_interval / 4);
        if (!one.open->is_unlocking) unlock(one.open, 0);
      });
    is_done = LockedListings(list_, one.attempt.id(), deadline).read(listing);
  });
  if (!one.open->is_unlocking) unlock(one.open, 0);
  if (!is_done) {
    if (env_.clock.now() >= deadline) unit.longest_step = 2 * longest_listing(unit);
    return Ending::kRestartLater;
  }
  env_.trace.reached(Probe::listing_locked_shards);
  unit.place.pass_time();
  request.settle(Outcome::kDone, {});
  request.text = std::move(listing.text);
  request.held = std::move(listing.held);
  return Ending::kSettled;
}

// Asks for the unit's hottest key alone. Returns true if another transaction has the key or is next; the unit has then
// reserved the key, and has no lock.
bool Coordinator::meets_hot_key(Try& one) {
  Unit& unit = one.unit;
  const kv::WantedPart* hot = unit.keys_are_free ? nullptr : hot_keys_.hottest(unit.parts);
  unit.keys_are_free = false;
  if (hot == nullptr) return false;
  one.attempt.want_first(*hot);
  const Answer answer = ask(one, unit.end_of_step(env_.clock.now()));
  const bool is_taken = answer == Answer::kWait || answer == Answer::kGiveWay;
  hot_keys_.note_attempt(unit.parts, !is_taken);
  if (!is_taken) return false;
  env_.trace.reached(Probe::hot_key_reserved);
  queues_.touch(kv::hash_of_key(hot->key));
  unit.blocker = one.attempt.blocker();
  return true;
}

Coordinator::Ending Coordinator::make_attempt(Try& one) {
  kv::PrivateUnit& runnable = one.unit.runnable;
  runnable.cluster_version = map_.map().cluster_version();
  runnable.slot_rules = map_.map().slot_rules();
  runnable.layout = map_.map().layout().number;
  runnable.answers.clear();  // the keys may have changed since the last attempt
  one.unit.answer_bytes = 0;
  runnable.commands = one.group.commands();
  runnable.is_shared = count_units(one.group.requests()) > 1;
  runnable.budget = storage_.read_budget;
  if (runnable.is_shared) runnable.budget.work = runnable.budget.base_work = env_.tuning.shared_work;
  runnable.max_changed_bytes = memory_.max_changed_bytes();

  UnitScripts scripts(one.group.requests(), script_cache_, env_.tuning.eval_script_bytes);
  const auto of_group = one.unit.had_group() ? named_parts(one.group.requests()) : std::vector<kv::WantedPart>();
  const Answer named = gather_named(one, one.unit.had_group() ? of_group : one.unit.parts, scripts.wanted());
  if (named != Answer::kTaken) return stop(one, named);
  auto learnt =
      scripts.complete(one.attempt.fetched().scripts, calls_, map_.map(), one.unit.end_of_step(env_.clock.now()));
  if (!learnt) return stop(one, Answer::kBroken);
  for (uint64_t work = 0;;) {
    kv::PrivateResult result = run(one);
    work += result.work;
    if (result.is_slow) continue;
    if (result.needs_shard_locks) return escalate(one);
    if (result.is_complete()) return commit(one, std::move(result), std::move(*learnt));
    if (result.wanted_answer) {
      if (const std::optional<Ending> ending = add_answer(one, std::move(*result.wanted_answer))) return *ending;
      if (result.wanted.empty()) continue;
    } else if (result.over_budget) {
      return refuse(one, result.over_budget);
    }
    // Each round runs all members again. If each needs the keys of the one before, the cost is quadratic in their
    // number.
    if (work > env_.tuning.shared_work / 2 && dissolve(one)) {
      unlock(one.open, one.unit.age);
      return Ending::kRestart;
    }
    one.attempt.want(std::exchange(result, {}).wanted);
    rarely_dawdle(env_, 60ms, mix(one.attempt.id().number + one.attempt.fetched_bytes()));
    if (const Answer gathered = gather(one); gathered != Answer::kTaken) return stop(one, gathered);
  }
}

// The caller must get memory for the result before it suspends. The result's `work` includes the work before each
// pause.
kv::PrivateResult Coordinator::run(Try& one) {
  Unit& unit = one.unit;
  uint64_t all_work = 0;
  const auto spend = [&](uint64_t work) {
    all_work += work;
    storage_.tidy();
    env_.clock.spend(Duration(work));
    unit.place.touch();
    if (unit.is_slow) note_progress(one);
  };
  const kv::Pauses pauses{[&](uint64_t work) {
                            spend(work);
                            env_.scheduler.yield();
                          },
                          [this] { env_.scheduler.throw_if_cancelled(); }};
  std::optional<replica::SlowLane::Grant> grant;
  if (unit.is_slow) {
    env_.scheduler.yield();
    grant.emplace(storage_.slow_lane);
  }
  unit.runnable.wanted_effects = storage_.announcer.wanted(/*is_responsible=*/true);
  kv::PrivateResult result =
      kv::run_privately(storage_.resources, unit.runnable, one.attempt.fetched(), grant ? &pauses : nullptr);
  spend(result.work);
  result.work = all_work;
  unit.is_slow |= result.is_slow;
  return result;
}

Coordinator::Answer Coordinator::ask(Try& one, Instant deadline) {
  std::optional<ShardBatches> batches = one.attempt.ask(calls_.owners());
  if (!batches) return Answer::kTooLarge;
  const Instant sent = env_.clock.now();
  if (one.open->share.is_large())
    calls_.send(*batches, deadline);
  else
    calls_.send_joined(*batches, deadline);
  return one.attempt.take(*batches, {sent, env_.clock.now()});
}

// Returns false if the transaction has become large, and must wait until no other large one is open.
bool Coordinator::hold(Try& one, size_t result_bytes) {
  const size_t bytes = one.attempt.fetched_bytes() + one.attempt.key_bytes() + one.unit.answer_bytes + result_bytes;
  if (!one.open->share.hold(bytes, one.unit.budget)) return false;
  if (one.open->share.is_large()) give_room(one);
  return true;
}

// An escalated unit asks in portions. If it kept its node silent for an election timeout, the shards would end its
// locks.
Coordinator::Answer Coordinator::gather_named(Try& one, std::span<const kv::WantedPart> parts,
                                              std::vector<kv::WantedScript> scripts) {
  const auto next_portion = [&] {
    const auto portion = parts.first(std::min(parts.size(), one.unit.escalates ? limits::kMaxCommandArgs : SIZE_MAX));
    parts = parts.subspan(portion.size());
    return portion;
  };
  one.attempt.want(std::ranges::to<std::vector>(next_portion()), std::move(scripts));
  Answer answer = gather(one);
  for (; answer == Answer::kTaken && !parts.empty(); answer = gather(one)) one.attempt.want_also(next_portion());
  return answer;
}

// Returns kWait or kAskAgain only if the time for this step is over.
Coordinator::Answer Coordinator::gather(Try& one) {
  CHECK(!one.open->is_unlocking);
  Unit& unit = one.unit;
  TransactionMemory::Share& share = one.open->share;
  Instant begun = env_.clock.now();
  for (;;) {
    const Instant deadline = unit.end_of_step(begun);
    // A lock in a new shard could never be resolved by a primary that a reshard has retired.
    if (calls_.is_retired(one.attempt.id().primary)) return Answer::kBroken;
    const Answer answer = ask(one, deadline);
    hot_keys_.note_refusal(one.attempt.refused_keys());
    if (answer == Answer::kTaken) {
      unit.place.touch();
      if (!hold(one, 0)) return Answer::kTooLong;
      begun = env_.clock.now();
      if (share.is_large() || unit.escalates)
        note_progress(one);
      else
        excuse_wait(unit);
      if (!one.attempt.wants_more()) return answer;
    } else if (answer == Answer::kTooLong && !share.is_large() && share.enlarge(unit.budget)) {
      give_room(one);
    } else if (answer == Answer::kWait) {
      const GroupId participant = one.attempt.blocker().group;
      ++counts.waits;
      env_.trace.reached(Probe::transaction_waited);
      if (config_.observer != nullptr) config_.observer->transaction_waits(one.attempt.id(), participant);
      const kv::Await await{.claim = {one.attempt.id(), unit.age}, .keeps_locks = true};
      if (!calls_.await(participant, await, one.attempt.blocker().keys, deadline) || env_.clock.now() >= deadline)
        return answer;
      excuse_wait(unit);
    } else if (answer != Answer::kAskAgain || !unit.budget.retry(deadline)) {
      return answer;
    }
  }
}

// Returns false if the group has only one member.
bool Coordinator::dissolve(Try& one) {
  if (one.group.members() == 1) return false;
  env_.trace.reached(Probe::group_dissolved);
  one.group.dissolve();
  one.unit.is_slow = one.unit.is_large = false;
  return true;
}

// Returns nullopt if the unit can run again in this attempt.
std::optional<Coordinator::Ending> Coordinator::add_answer(Try& one, kv::OutsideCall call) {
  Unit& unit = one.unit;
  const size_t max_bytes = memory_.max_fetched_bytes();
  // Units that share a commit run singly instead, as after a limit.
  if (unit.runnable.is_shared || unit.answer_bytes > max_bytes)
    return refuse(one, {kv::Refusal::kOverFetchedBytes, max_bytes});
  unit.place.shared_requests = {};  // the answer would be too old for later members

  if (call.is_for_node) {
    env_.trace.reached(Probe::script_asked_node);
    unit.has_asked_node = true;
    std::string reply;
    unit.ask_node(std::vector<std::string_view>(call.words.begin(), call.words.end()), reply);
    unit.answer_bytes += reply.size();
    unit.runnable.answers[std::move(call)] = std::move(reply);
  } else {
    CHECK(unit.escalates);  // without shard locks, the run asks for these instead of a listing
    const Instant deadline = env_.clock.now() + longest_listing(unit);
    if (!LockedListings(list_, one.attempt.id(), deadline)
             .answer(std::move(call), unit.runnable.answers, unit.answer_bytes, max_bytes)) {
      if (env_.clock.now() >= deadline) unit.longest_step = 2 * longest_listing(unit);
      return stop(one, Answer::kBroken);
    }
    note_progress(one);
  }
  if (!unit.budget.has_time()) return stop(one, Answer::kBroken);
  return hold(one, 0) ? std::nullopt : std::optional(stop(one, Answer::kTooLong));
}

// The unit begins again with the same age. It gives up its keys first, because others may wait for them.
Coordinator::Ending Coordinator::escalate(Try& one) {
  Unit& unit = one.unit;
  CHECK(!unit.escalates);
  if (unit.runnable.is_shared)
    return refuse(one, {kv::Refusal::kOverLockedKeys, memory_.max_keys()});  // The units then run singly.
  unlock(one.open, 0);
  unit.escalates = true;
  unit.place.shared_requests = {};
  return Ending::kRestart;
}

Coordinator::Ending Coordinator::stop(Try& one, Answer why) {
  CHECK(why != Answer::kTaken);
  Unit& unit = one.unit;
  if (why == Answer::kRestoring) {
    // Unlike a limit, this refusal also holds for each unit of a sub-batch.
    const Ending ending = refuse(one, {kv::Refusal::kRestoring});
    return ending == Ending::kRefused ? Ending::kSettled : ending;
  }
  if (why == Answer::kTooLarge) return escalate(one);
  const bool must_become_large = why == Answer::kTooLong && !one.open->share.is_large();
  if (why >= Answer::kTooLong && !must_become_large) return refuse(one, one.attempt.exceeded());
  const bool gives_way = why == Answer::kGiveWay && !(unit.had_group() && unit.slow_waits >= kSlowWaitsOfGroup);
  unlock(one.open, gives_way ? unit.age : 0);
  unit.is_large |= must_become_large;
  if (must_become_large || (!gives_way && dissolve(one))) return Ending::kRestart;
  if (why == Answer::kBroken) return Ending::kRestartLater;
  if (gives_way || !unit.escalates) unit.blocker = one.attempt.blocker();
  if (gives_way)
    env_.trace.reached(Probe::transaction_gave_way);
  else
    unit.longest_step *= 2;  // the participant may only be slow
  return Ending::kRestart;
}

Coordinator::Ending Coordinator::refuse(Try& one, const kv::Refusal& refusal) {
  CHECK(refusal);
  unlock(one.open, 0);
  one.unit.place.pass_time();
  if (dissolve(one)) return Ending::kRestart;
  crossing_scripts_.note(one.unit.requests, /*have_crossed=*/false);
  one.group.settle(Outcome::kDone, {});
  for (Request* request : one.unit.requests) request->refuse(refusal);
  return Ending::kRefused;
}

Coordinator::Ending Coordinator::commit(Try& one, kv::PrivateResult result, std::vector<kv::ScriptEntry> scripts) {
  Unit& unit = one.unit;
  const kv::TransactionId& id = one.attempt.id();
  const kv::CommandMeta& meta = unit.requests.front()->meta;
  CHECK(!one.open->is_unlocking);
  CHECK(result.is_complete());
  CHECK(result.members.size() == one.group.members());
  CHECK(!meta.session || one.group.members() == 1);  // a commit record has one session
  const size_t commit_bytes = bytes_of_commit(one.attempt, result, scripts);
  if (!hold(one, std::max(result.bytes, commit_bytes - one.attempt.key_bytes()))) return stop(one, Answer::kTooLong);
  const std::string kept =
      meta.session ? kv::encode_for_session(result.members.front().replies, rules_of(unit.runnable.cluster_version),
                                            env_.tuning.kept_reply_bytes)
                   : "";
  const size_t max_bytes = protocol::kLargestCommand.bytes;
  if (commit_bytes + kept.size() + kRestOfCommitBytes > max_bytes)
    return refuse(one, {kv::Refusal::kOverCommitRecord, max_bytes});
  std::vector<kv::TransactionId> finished;
  // A long COMMIT may have to wait for the very records that it would drop.
  const bool may_wait = one.open->share.is_large() || storage_.pressure.is_too_high_to_commit(env_.tuning);
  if (const auto some = finished_.find(id.primary); some != finished_.end() && !may_wait) {
    finished = std::move(some->second);
    finished_.erase(some);
  }
  // Without changes nothing takes effect, and the unit may be repeated after a COMMIT without an answer.
  const bool publishes =
      (!result.changes.empty() || !result.shard_commands.empty()) &&
      std::ranges::any_of(result.members, [](const auto& member) { return !member.effects.messages.empty(); });
  kv::Commit rest{.finished = std::move(finished), .replies = kept, .publishes = publishes};
  rest.shards.commands = std::move(result.shard_commands);
  (unit.escalates ? rest.shards.scripts : rest.scripts) = std::move(scripts);
  Request run = one.attempt.commit(std::move(result.changes), std::move(rest), one.primary_key, meta);
  one.group.settle(Outcome::kUnknown, "its commit was interrupted");  // if this fiber is cancelled
  if (result.work > env_.tuning.turn_work) env_.scheduler.yield();
  rarely_dawdle(env_, config_.election_timeout / 2, 2 * id.number);
  // A COMMIT without an answer leaves the client in doubt. Fetching may have taken most of a large transaction's time,
  // and the deadline of a group is only that of its first member.
  const Duration least_wait = one.open->share.is_large() || unit.runnable.is_shared
                                  ? replica::timeouts_for(std::array{&run}) * config_.request_timeout
                                  : config_.election_timeout;
  calls_.send(id.primary, {&run}, std::max(unit.budget.deadline(), env_.clock.now() + least_wait));

  const CommitAttempt::State state = one.attempt.take_commit(run);
  unlock(one.open, state == CommitAttempt::State::kOldRound ? unit.age : 0);
  one.group.settle(Outcome::kNotDone, "the primary has not admitted the command");
  switch (state) {
    case CommitAttempt::State::kCommitted:
      deliver(one, result);
      share_receipt(run.receipt, one.group.requests());
      break;
    case CommitAttempt::State::kInDoubt: one.group.settle(Outcome::kUnknown, run.text); break;
    case CommitAttempt::State::kOldRound: return Ending::kRestart;
    case CommitAttempt::State::kOpen:
      if (!meta.session) return Ending::kRestartLater;
  }
  return Ending::kSettled;
}

void Coordinator::deliver(Try& one, kv::PrivateResult& result) {
  env_.trace.reached(Probe::transaction_committed);
  if (one.group.members() > 1) env_.trace.reached(Probe::group_committed);
  const size_t units = count_units(one.group.requests());
  counts.committed += units;
  ++counts.commits;
  counts.fetched_bytes += one.attempt.fetched_bytes();
  if (const auto& values = one.attempt.fetched().values; values.size() > 1 && !one.unit.escalates)
    counts.crossings.add(values.begin()->first.first, values.rbegin()->first.first, units);
  if (one.unit.need == Need::kComputed)
    crossing_scripts_.note(one.unit.requests, one.attempt.participants() > 1 || one.unit.has_asked_node);
  one.unit.place.pass_time();
  for (size_t at = 0; kv::PrivateResult::Member& member : result.members) {
    const std::span<Request* const> requests = one.group.requests_of(at++);
    give_replies(member, requests, reply_memory_);
    storage_.announcer.announce(member.effects, /*is_responsible=*/true, requests.back()->connection);
  }
}

void Coordinator::unlock(const std::shared_ptr<OpenAttempt>& open, kv::Age reserving) {
  CHECK(!open->is_unlocking);
  open->is_unlocking = true;
  scope_->spawn("unlock", [this, open, reserving] {
    const kv::TransactionId& id = open->attempt->id();
    rarely_dawdle(env_, config_.election_timeout / 2, 2 * id.number + 1);
    Unlocking unlocking = open->attempt->unlock(reserving);
    const Duration timeout = open->share.is_large() ? config_.request_timeout : config_.election_timeout;
    const bool is_unlocked = calls_.unlock(unlocking, timeout);
    if (!is_unlocked || !unlocking.has_changes()) return;
    if (!open->share.is_large()) return finished_[id.primary].push_back(id);
    // Send FORGET while the transaction is open. Otherwise the primary's leader would send all changes once more.
    calls_.send(id.primary, forget_request({id}), env_.clock.now() + config_.election_timeout);
  });
}

void Coordinator::report_finished() {
  ShardBatches batches;
  for (const auto& [primary, ids] : std::exchange(finished_, {})) batches[primary].push_back(forget_request(ids));
  if (!batches.empty()) calls_.send(batches, env_.clock.now() + config_.election_timeout);
}

}  // namespace mneme::node
