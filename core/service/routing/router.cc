#include "core/service/routing/router.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/replica/long_requests.h"
#include "core/replica/unit_budget.h"
#include "core/service/routing/fetched_read.h"
#include "core/service/routing/scan_shards.h"
#include "core/service/topology.h"
#include "core/store/probes.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;
using Need = Coordinator::Need;
using Way = Wave::Way;

namespace {

// A unit that has lost its keys so often locks them, because the oldest transaction always gets them.
constexpr size_t kConflictsOfCommand = 4;
constexpr size_t kConflictsOfRead = 2;
constexpr size_t kConflictsOfListing = 1;  // each attempt may go through all keys

constexpr std::string_view kLockedKeys = "a transaction over several shards has its keys";
constexpr std::string_view kTooLate = "earlier commands took too long";

bool is_finished(const Request* request) {
  return request->outcome != Outcome::kPending && request->outcome != Outcome::kNotDone;
}

bool is_done(const Request* request) { return request->outcome == Outcome::kDone; }

void settle_all(Requests requests, Outcome outcome, std::string_view why) {
  for (Request* request : requests) request->settle(outcome, why);
}

// An entry whose first units take long or meet an obstacle leaves the rest to a later one. Returns whether there are
// such requests.
bool take_back_deferred(Requests requests) {
  bool has_deferred = false;
  for (Request* request : requests) {
    if (!request->is_deferred()) continue;
    CHECK(request->outcome == Outcome::kDone);  // only the shard can tell that it has left the request out
    request->settle(Outcome::kNotDone, kTooLate);
    has_deferred = true;
  }
  return has_deferred;
}

}  // namespace

struct Router::Work {
  // How often the first unfinished unit has lost its keys to transactions or writes.
  struct Conflicts {
    size_t count = 0;
    uint64_t last_lock_id = 0;

    // No lock on keys helps against a barrier or a shard lock.
    void note(const kv::Refusal& lock) {
      const bool is_on_key = lock.number != 0 && lock.second_number == 0;
      if (is_on_key && lock.number != last_lock_id) ++count;
      last_lock_id = lock.number;
    }
  };

  std::vector<Request*> unfinished;  // in their order
  const Options& options;
  RequestBudget& budget;
  std::list<Scatter>* scatters = nullptr;  // if not null, the requests are their parts
  bool tries_once = false;
  bool runs_singly = false;  // a piece has failed, perhaps only for one of its commands
  bool has_given_up = false;

  // Of the current wave.
  bool has_tried_snapshot = false;
  Conflicts conflicts = {};
};

Router::Router(Env& env, const Config& config, const Identity& identity, replica::ReplicaTable& replicas, MapCache& map,
               const Liveness& liveness, Dispatcher& dispatcher, replica::Storage& storage)
    : env_(env),
      config_(config),
      identity_(identity),
      map_(map),
      liveness_(liveness),
      dispatcher_(dispatcher),
      batcher_(env, config, map, dispatcher_, storage.activity.syncs),
      snapshots_({env, map, replicas, storage, dispatcher}, config, replicas.forwards().reply_memory),
      calls_(env, map, dispatcher_,
             [this](Requests steps, Instant deadline) {
               Batcher::Member(batcher_, steps, /*joins_reads=*/false).wait(deadline);
             }),
      coordinator_(env, config, identity, map, calls_, storage, replicas.forwards().reply_memory,
                   [this](Request& listing, Instant deadline) { read_until(listing, deadline); }) {}

// --- What callers see

RequestBudget Router::budget_for(Requests requests, const env::Stream* client) const {
  const Duration timeout = replica::timeouts_for(requests) * config_.request_timeout;
  return {env_, timeout, timeout + (RequestBudget::kMaxTimeouts - 1) * config_.request_timeout, client};
}

void Router::execute(Requests requests, const Options& options) {
  batcher_.send_pops();
  RequestBudget budget = budget_for(requests, options.client);
  if (budget.deadline() > env_.clock.now() + config_.request_timeout)
    env_.scheduler.yield();  // parsing took long, and so will encoding
  Work work{{requests.begin(), requests.end()}, options, budget};
  run(work);
}

void Router::read(std::span<Request> reads, uint8_t database) {
  std::vector<Request*> requests;
  for (Request& request : reads) {
    request.meta.database = database;
    requests.push_back(&request);
  }
  execute(requests, {});
}

void Router::read_until(Request& read, Instant deadline) {
  const Duration time = deadline - env_.clock.now();
  RequestBudget budget(env_, time, time);
  const Options options;
  Work work{{&read}, options, budget};
  run(work);
}

void Router::try_once(Request& request, bool is_due) {
  is_due ? batcher_.expect_pop() : batcher_.send_pops();
  request.settle(Outcome::kPending, {});
  RequestBudget budget = budget_for(std::array{&request});
  const Options options;
  Work work{.unfinished = {&request}, .options = options, .budget = budget, .tries_once = true};
  run(work);
}

ClusterBarrier Router::make_barrier(Duration duration, bool stops_writes) {
  return {env_, map_, calls_, {calls_.new_id(), static_cast<uint64_t>(duration / 1ms), stops_writes}};
}

// Goes by the shard map and not by the roles of the replicas here. The map names one master for each shard also during
// an election, so the sum over all nodes lacks no shard.
ShardFilter Router::shards_covered_by(const kv::CommandSpec& spec) const {
  if (!config_.led_keyspace || !spec.is(kv::kPerMaster) || map_.map().nodes().size() == 1) return {};
  return [this](const shard::Shard& shard) {
    const Topology topology{map_.map(), identity_.node, [this](NodeId node) { return liveness_.seems_alive(node); }};
    return master_of(topology, shard) == identity_.node;
  };
}

ShardFilter Router::shards_covered_by(const Request& request) const {
  return request.covers_all_shards ? ShardFilter() : shards_covered_by(*request.spec);
}

Router::Destination Router::destination_of(uint16_t slot) {
  const GroupId group = map_.map().owner_of(slot);
  return {group, dispatcher_.epoch_of(group), dispatcher_.leader_of(group)};
}

// --- One wave after the other

void Router::run(Work& work) {
  std::vector<Request*>& unfinished = work.unfinished;
  uint64_t layout = map_.map().layout().number;
  if (work.scatters == nullptr) {
    route(unfinished, map_.map().slot_rules());
    for (Request* request : unfinished)
      if (request->spec->is(kv::kAllKeys) && !shards_covered_by(*request->spec)) request->covers_all_shards = true;
  }
  for (uint64_t version = map_.version(); !unfinished.empty();) {
    const Wave wave = choose_wave(work);
    const Requests requests = Requests(unfinished).first(wave.size);
    const Next next = attempt(work, wave.way, requests);
    if (wave.size == unfinished.size() && std::ranges::all_of(requests, is_finished)) return;
    if (const auto pop = std::ranges::find_if(requests, &Request::must_block); pop != requests.end()) {
      CHECK(std::all_of(requests.begin(), pop, is_finished));
      break;
    }

    if (std::ranges::any_of(requests, is_done)) work.budget.note_progress();
    if (is_finished(requests.front())) {
      work.conflicts = {};
      work.has_tried_snapshot = false;
    }
    const bool pauses = next == Next::kPause && !std::ranges::all_of(requests, is_finished);
    const bool goes_on = pauses ? !work.tries_once && work.budget.retry() : work.budget.has_time();
    if (!goes_on && !give_up_silent_shards(work, requests)) break;
    std::erase_if(unfinished, is_finished);

    if (std::exchange(layout, map_.map().layout().number) != map_.map().layout().number) {
      if (work.scatters != nullptr) break;  // the whole commands are cut again
      env_.trace.reached(Probe::request_routed_again);
      route(unfinished, map_.map().slot_rules());
    }
    if (std::exchange(version, map_.version()) != map_.version() && work.scatters != nullptr) follow_splits(work);
  }
  for (Request* request : unfinished)
    if (request->outcome == Outcome::kPending) request->settle(Outcome::kNotDone, kTooLate);
}

Wave Router::choose_wave(Work& work) {
  if (work.scatters != nullptr) return {Way::kBatches, work.unfinished.size()};
  const auto by_rules = [&] {
    return next_wave(
        work.unfinished, map_.map(),
        {work.options.keeps_order, work.runs_singly ? 1 : env_.tuning.shared_units, coordinator_.sub_batch_bytes()});
  };
  const Wave wave = by_rules();
  if (wave.way != Way::kCommit && wave.way != Way::kValidatedRead) return wave;
  const Requests requests = Requests(work.unfinished).first(wave.size);
  if (first_unit_of(requests).size() == wave.size || do_shards_serve(requests)) return wave;
  // A silent shard would fail the commands for all others in the piece.
  env_.trace.reached(Probe::pipeline_ran_singly);
  work.runs_singly = true;
  return by_rules();
}

// Whether the shards of all named keys seem to work, and none of them is `silent`.
bool Router::do_shards_serve(Requests requests, GroupId silent) const {
  const shard::Map& map = map_.map();
  std::vector<GroupId> serving;
  const auto serves = [&](GroupId group) {
    if (std::ranges::count(serving, group) > 0) return true;
    if (group == silent || !dispatcher_.serves(group)) return false;
    serving.push_back(group);
    return true;
  };
  const auto is_served = [&](std::string_view key) { return serves(map.owner_of_key(key)); };
  return std::ranges::all_of(requests, [&](const Request* one) {
    if (is_for_all_shards(*one->spec)) return !silent && dispatcher_.do_all_shards_serve();
    return serves(group_of(*one, map)) &&
           (!one->may_cross_shards || kv::has_all_keys(*one->spec, one->args(), is_served));
  });
}

// The time is over for `wave`. Once, the units behind it get another timeout if they need only other shards, because
// they have waited only for the sake of the order. False: no unit goes on.
bool Router::give_up_silent_shards(Work& work, Requests wave) {
  if (work.tries_once || std::exchange(work.has_given_up, true)) return false;
  if (std::ranges::any_of(work.unfinished, &Request::may_block)) return false;
  const Request& stuck = *wave.front();
  const GroupId silent =
      stuck.may_cross_shards || is_for_all_shards(*stuck.spec) ? GroupId() : group_of(stuck, map_.map());
  std::vector<Request*> hopeful;
  for (Requests rest = Requests(work.unfinished).subspan(wave.size()), unit; !rest.empty();
       rest = rest.subspan(unit.size())) {
    unit = first_unit_of(rest);
    if (do_shards_serve(unit, silent)) hopeful.insert(hopeful.end(), unit.begin(), unit.end());
  }
  if (hopeful.empty()) return false;
  for (Request* request : work.unfinished)
    if (request->outcome == Outcome::kPending) request->settle(Outcome::kNotDone, kTooLate);
  work.unfinished = std::move(hopeful);
  work.conflicts = {};
  work.budget.note_progress();
  return work.budget.has_time();
}

Router::Next Router::attempt(Work& work, Way way, Requests wave) {
  const bool may_read_here = way == Way::kCommit || way == Way::kValidatedRead;
  if (may_read_here && !std::exchange(work.has_tried_snapshot, true)) {
    snapshots_.execute(wave);
    return Next::kGoOn;  // if that has failed, the map may have changed meanwhile
  }
  switch (way) {
    case Way::kBatches: return attempt_batches(work, wave);
    case Way::kCommit: return coordinate(work, wave, Need::kLocks);
    case Way::kValidatedRead: return read_and_validate(work, wave);
    case Way::kScatter: return scatter(work, wave);
    case Way::kScan: break;
  }
  scan_shards(env_, map_, shards_covered_by(*wave.front()), *wave.front(), work.budget,
              [&](Request& part) { send(std::array{&part}, Dispatcher::Place::kLeader, work.budget.deadline()); });
  return Next::kPause;
}

// --- Batches

Router::Next Router::attempt_batches(Work& work, Requests wave) {
  if (const Requests crossing = work.scatters == nullptr ? crossing_scripts_of(wave) : Requests(); !crossing.empty())
    return snapshots_.execute(crossing) ? Next::kGoOn : coordinate_briefly(work, crossing, Need::kComputed);

  // Retries go to the leader, because a follower cannot answer every read, such as that of an expired key.
  const Instant sent_at = env_.clock.now();
  const Instant deadline = work.budget.deadline();
  const auto [costly, has_reads_left] =
      wave.front()->outcome == Outcome::kPending
          ? send_joined(wave, work.options.reads, deadline)
          : Batcher::Member::Summary{send(wave, Dispatcher::Place::kLeader, deadline)};
  if (costly && !work.tries_once) {
    let_others_pass(costly, sent_at);
    work.budget.note_progress();
  }

  const bool has_deferred = take_back_deferred(wave);
  std::optional<Next> next;
  for (Requests rest = wave, unit; !rest.empty(); rest = rest.subspan(unit.size())) {
    unit = first_unit_of(rest);
    if (unit.front()->refusal.is_blocker())
      next = std::max(next.value_or(Next::kPause), overcome(work, unit, unit.front()->refusal));
  }
  // An entry that defers requests for their cost has executed others.
  if (!next && has_deferred) work.budget.note_progress();
  return next.value_or(has_deferred || has_reads_left ? Next::kGoOn : Next::kPause);
}

Router::Next Router::overcome(Work& work, Requests unit, kv::Refusal obstacle) {
  CHECK(unit.front()->outcome == Outcome::kDone);
  settle_all(unit, Outcome::kNotDone, kLockedKeys);
  if (obstacle.is(kv::Refusal::kNeedsOtherShards)) return coordinate(work, unit, Need::kComputed);

  work.conflicts.note(obstacle);
  const bool may_lock = !unit.back()->spec->is(kv::kInternal) && is_about_single_keys(unit);
  if (may_lock && work.conflicts.count >= kConflictsOfCommand) {
    if (coordinator_.execute(unit, work.budget, Need::kLocks, work.options.ask_node)) return Next::kPause;
    settle_all(unit, Outcome::kNotDone, kLockedKeys);  // it is too large, and needs no coordinator
    work.conflicts = {};
  }
  if (!calls_.await(group_of(*unit.front(), map_.map()), {.lock_id = obstacle.number}, {}, work.budget.deadline()))
    return Next::kPause;
  calls_.excuse_wait(work.budget);
  return Next::kGoOn;
}

// The first units, as far as their scripts have lately needed other shards. Their own shard would only refuse them.
Requests Router::crossing_scripts_of(Requests wave) const {
  size_t size = 0;
  while (size < std::min(wave.size(), env_.tuning.shared_units) && wave[size]->outcome == Outcome::kPending) {
    const Requests unit = first_unit_of(wave.subspan(size));
    if (!coordinator_.has_lately_crossed(unit) || !is_about_single_keys(unit)) break;
    size += unit.size();
  }
  return wave.first(size);
}

Batcher::Member::Summary Router::send_joined(Requests requests, Reads reads, Instant deadline) {
  Batcher::Member member(batcher_, requests, reads == Reads::kJoined);
  const auto place = reads == Reads::kHere ? Dispatcher::Place::kHere : Dispatcher::Place::kLeader;
  const GroupId costly = send(member.rest(), place, deadline);
  Batcher::Member::Summary summary = member.wait(deadline);
  if (costly) summary.costly = costly;
  return summary;
}

GroupId Router::send(Requests requests, Dispatcher::Place place, Instant deadline) {
  if (requests.empty()) return {};
  batcher_.send_pops();
  std::vector<std::pair<GroupId, std::vector<Request*>>> batches;  // in the order in which the groups first occur
  for (Request* request : requests) {
    CHECK(!is_finished(request));  // only what was certainly not executed is sent again
    const GroupId group = group_of(*request, map_.map());
    auto batch = std::ranges::find(batches, group, [](const auto& one) { return one.first; });
    if (batch == batches.end()) batch = batches.insert(batch, {group, {}});
    batch->second.push_back(request);
  }
  std::list<replica::Call> calls;
  for (auto& [group, batch] : batches) {
    replica::Call& call = calls.emplace_back(env_.scheduler, group, dispatcher_.next_origin(), std::move(batch));
    call.epoch = dispatcher_.epoch_of(group);
    dispatcher_.announce(call);
  }

  if (calls.size() == 1) {
    dispatcher_.attempt(calls.front(), place, deadline);
  } else {
    auto ended = fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
      for (replica::Call& call : calls)
        scope.spawn("part", [this, &call, place, deadline] { dispatcher_.attempt(call, place, deadline); });
    });
    CHECK(ended.has_value());
  }
  const auto costly = std::ranges::find_if(calls, &replica::Call::was_costly);
  return costly == calls.end() ? GroupId() : costly->group;
}

// The pause begins when the leader has caught up, because the replica here may be faster.
void Router::let_others_pass(GroupId costly, Instant sent_at) {
  Request any_read(std::vector<std::string>{"mneme.lastid", ""});
  dispatcher_.execute(costly, {&any_read}, env_.clock.now() + 2 * config_.election_timeout);
  env_.clock.sleep_for(env_.scheduler, replica::pause_after(env_.clock.now() - sent_at, config_.election_timeout));
}

// --- Over several shards

Router::Next Router::coordinate(Work& work, Requests units, Need need) {
  if (first_unit_of(units).size() < units.size()) return coordinate_briefly(work, units, need);
  batcher_.send_pops();
  if (!coordinator_.execute(units, work.budget, need, work.options.ask_node))
    coordinator_.note_refusal(units.front()->refusal);
  return Next::kPause;
}

// For units that have another way: singly, without locks, or within their shard.
Router::Next Router::coordinate_briefly(Work& work, Requests units, Need need) {
  batcher_.send_pops();
  RequestBudget brief(work.budget, config_.election_timeout);
  if (!coordinator_.execute(units, brief, need, work.options.ask_node)) settle_all(units, Outcome::kNotDone, kTooLate);
  if (need == Need::kLocks && first_unit_of(units).size() < units.size()) {
    work.runs_singly = !is_finished(units.front());
    env_.trace.reached(work.runs_singly ? Probe::pipeline_ran_singly : Probe::pipeline_shared_commit);
  }
  return Next::kGoOn;
}

Router::Next Router::read_and_validate(Work& work, Requests reads) {
  const bool is_listing = reads.front()->spec->lists();
  if (work.conflicts.count >= (is_listing ? kConflictsOfListing : kConflictsOfRead)) {
    work.conflicts = {};
    return coordinate_briefly(work, reads, Need::kLocks);
  }

  // One silent shard must not use up the time of a whole piece.
  RequestBudget brief(work.budget, config_.election_timeout);
  RequestBudget& budget = reads.size() > 1 ? brief : work.budget;
  const auto map = map_.shared();
  FetchedRead read(reads, *map);
  send_round(read.first_round(), work.options.reads, *map, budget);
  send_round(read.second_round(), work.options.reads, *map, budget);
  switch (read.finish(mix(dispatcher_.last_request()), env_.tuning.reply_bytes)) {
    case FetchedRead::Result::kDone:
      if (is_listing) env_.trace.reached(Probe::listing_validated);
      return Next::kGoOn;
    case FetchedRead::Result::kChanged:
      env_.trace.reached(Probe::read_repeated_for_change);
      ++work.conflicts.count;
      if (is_listing) calls_.excuse_wait(work.budget);  // it may have taken most of the time
      return Next::kGoOn;
    case FetchedRead::Result::kFailed: break;
  }
  work.runs_singly |= !budget.has_time();
  return Next::kPause;
}

// Until each request has an outcome, or the map has other shards than `routed_by`.
void Router::send_round(std::vector<Request*> round, Reads reads, const shard::Map& routed_by, RequestBudget& budget) {
  const auto has_same_shards = [&] {
    return map_.map().data_shards() == routed_by.data_shards() &&
           map_.map().layout().number == routed_by.layout().number;
  };
  if (round.empty() || !has_same_shards()) return;
  for (bool goes_on = send_joined(round, reads, budget.deadline()).has_reads_left;; goes_on = false) {
    if (std::erase_if(round, is_finished) > 0) budget.note_answer();  // a busy leader takes a few parts at a time
    if (round.empty() || !(goes_on || budget.retry()) || !has_same_shards()) return;
    send(round, Dispatcher::Place::kLeader, budget.deadline());
  }
}

// Parts that were executed stay so. A write whose other parts were not has an unknown outcome, and is not repeated.
Router::Next Router::scatter(Work& work, Requests wholes) {
  std::list<Scatter> scatters;
  Work parts{.options = work.options, .budget = work.budget, .scatters = &scatters, .tries_once = work.tries_once};
  for (Request* whole : wholes) {
    Scatter& scatter = whole->spec->is(kv::kAllKeys)
                           ? scatters.emplace_back(*whole, map_.map(), shards_covered_by(*whole))
                           : scatters.emplace_back(*whole, map_.map().slot_rules());
    for (Request& part : scatter.parts()) parts.unfinished.push_back(&part);
  }
  run(parts);
  for (Scatter& scatter : scatters) scatter.finish(mix(dispatcher_.last_request()), env_.tuning.reply_bytes);
  // Without its lock, a listing would fail again.
  if (wholes.front()->meta.has_shard_lock) work.tries_once = true;
  return Next::kPause;
}

// If a shard was split since a part was sent to it, adds a part for each new shard. The new parts take the place of the
// old one, so they precede the client's later commands.
void Router::follow_splits(Work& work) {
  for (Scatter& scatter : *work.scatters) {
    std::deque<Scatter::Part>& parts = scatter.parts();
    for (size_t part = 0, before = parts.size(); part < before; ++part) {
      if (!parts[part].group || is_finished(&parts[part])) continue;
      size_t added = parts.size();
      scatter.follow_split(part, map_.map());
      for (; added < parts.size(); ++added)
        work.unfinished.insert(std::ranges::find(work.unfinished, &parts[part]), &parts[added]);
    }
  }
}

}  // namespace mneme::node
