#include "core/service/notify/blocking/waiter.h"

#include <fmt/format.h>

#include <algorithm>
#include <forward_list>

#include "core/base/check.h"
#include "core/kv/commands/streams/id.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"
#include "core/service/elements.h"
#include "core/service/notify/blocking/waiters.h"
#include "core/store/busy_leader.h"
#include "core/store/probes.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

constexpr Duration kShortestWaiterPause = 5ms;

std::string id_before(std::string_view text) {
  const kv::streams::EntryId id = kv::streams::parse_id(text).value_or(kv::streams::kMinId);
  if (id == kv::streams::kMinId) return "0-0";
  return fmt::format("{}-{}", id.ms - (id.sequence == 0 ? 1 : 0), id.sequence - 1);
}

}  // namespace

Waiter::Waiter(const LocalNode& local, Router& router, Waiters& waiters, Client& client, Request& request,
               const BlockingCommand& command, CheckUser check_user, Tracker& tracker)
    : local_(local),
      router_(router),
      waiters_(waiters),
      check_user_(std::move(check_user)),
      tracker_(tracker),
      client_(client),
      request_(request),
      command_(command),
      route_(route_of(*request.spec, request.args(), local.map.map().slot_rules())),
      deadline_(now() + command.timeout),
      time_out_at_(deadline_),
      woken_(local.env.scheduler) {
  client_.waiter = this;
}

Waiter::~Waiter() {
  client_.waiter = nullptr;
  for (const Place& place : places_) waiters_.remove(place.request.waiter);
}

bool Waiter::run_at_once() {
  if (command_.reads_streams()) return false;
  if (prepare()) return true;
  if (client_.killed) return false;
  make_places();
  for (Place& place : places_) renew(place);
  if (!has_grant_) return false;
  if (!attempt()) {
    client_.killed |= client_.stream->has_ended();
    return false;
  }
  local_.env.trace.reached(Probe::pop_served_at_once);
  drop_places();
  end_grant();
  return true;
}

void Waiter::run() {
  for (bool is_settled = command_.reads_streams() && prepare(); !is_settled;) is_settled = step();
  drop_places();
  end_grant();
}

bool Waiter::is_blocked() const {
  return !places_.empty() && std::ranges::all_of(places_, [](const Place& place) { return place.request.is_blocked; });
}

bool Waiter::prepare() {
  if (const size_t max_bytes = local_.env.tuning.awaited_bytes; command_.awaited_bytes() > max_bytes)
    return finish_with_error(
        fmt::format("ERR the keys of a blocking command exceed the maximum of {} bytes", max_bytes));
  if (!command_.reads_streams()) {
    request_.settle(Outcome::kDone, waiters_.reply_without_keys(request_));
    if (!is_null_reply(request_.text)) return true;
  }
  if (command_.source == WaitSource::kStream && resolve_last_ids()) return true;
  for (size_t i = 0; i < command_.keys.size(); ++i)
    keys_.push_back({std::string(command_.keys[i]), std::string(command_.detail(i))});
  return false;
}

// Replaces each `$` by the stream's last id, and each `+` by the id before, so that all attempts ask for the same
// entries.
bool Waiter::resolve_last_ids() {
  std::vector<Request> reads;
  for (size_t i = 0; i < command_.keys.size(); ++i)
    if (command_.ids[i] == "$" || command_.ids[i] == "+")
      reads.emplace_back(std::vector<std::string>{"mneme.lastid", std::string(command_.keys[i])});
  router_.read(reads, request_.meta.database);
  const auto failed = std::ranges::find_if_not(reads, &Request::succeeded);
  if (failed != reads.end()) {
    request_.settle(failed->outcome, failed->text);
    return true;
  }
  auto read = reads.begin();
  std::forward_list<std::string> earlier_ids;
  for (std::string_view& id : std::span(request_.words.data(), request_.words.size()).last(command_.ids.size())) {
    if (id != "$" && id != "+") continue;
    std::string_view reply = (read++)->text;
    const std::string_view last = take_element(reply).value_or(Element{}).text.value_or("");
    id = id == "$" ? last : earlier_ids.emplace_front(id_before(last));
  }
  request_.keep_args();
  return false;
}

bool Waiter::step() {
  if (unblocked_ == Unblock::kError) return finish_with_error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
  if (unblocked_ || client_.killed) return finish_with_null();
  if (has_grant_) return attempt();
  make_places();
  if (now() >= next_renewal()) {
    if (command_.reads_streams() && !has_found_nothing_) return attempt();
    for (Place& place : places_)
      if (now() >= place.renew_at) renew(place);
    if (has_grant_) return attempt();
  }
  if (now() >= time_out_at_) return time_out();
  const Instant until = std::min(next_renewal(), time_out_at_);
  const Instant since = now();
  is_asleep_ = true;
  woken_.wait_until(local_.env.clock.timers(), until,
                    [&] { return has_grant_ || unblocked_ || next_renewal() < until; });
  is_asleep_ = false;
  waited_ += now() - since;
  return false;
}

bool Waiter::attempt() {
  if (const auto refusal = check_user_()) return finish_with_error(*refusal);
  if (client_.tracking != nullptr) tracker_.before_request(client_, request_);
  is_attempting_ = true;
  router_.try_once(request_, has_claim_);
  // Retry while the leader is busy. The waiter keeps its grant meanwhile; otherwise the next waiter would take its
  // element.
  const Instant until = now() + local_.config.election_timeout / 2;
  while (request_.outcome == Outcome::kNotDone && means_busy_leader(request_.text) && now() < until &&
         !client_.killed) {
    local_.env.clock.sleep_for(local_.env.scheduler, kShortestWaiterPause);
    if (!client_.killed && !check_user_()) router_.try_once(request_, has_claim_);
  }
  is_attempting_ = false;
  CHECK(request_.outcome != Outcome::kPending);
  end_grant();
  // Invalidations wait for a reply with data, but not while the client is blocked.
  if (client_.tracking != nullptr && (request_.outcome == Outcome::kNotDone || is_null_reply(request_.text)))
    tracker_.after_requests(client_, {});
  if (request_.outcome == Outcome::kNotDone) {
    for (Place& place : places_) {
      place.request.used_grant = 0;  // a leader that misses the leave must not conclude that the keys were empty
      leave(place);
      retry_soon(place);
    }
    return false;
  }
  if (request_.outcome == Outcome::kUnknown || !is_null_reply(request_.text)) return true;
  has_found_nothing_ = true;
  for (Place& place : places_) place.renew_at = now();
  return now() >= deadline_ && finish_with_null();
}

// A null reply says that the keys were empty. The silence of a leader does not prove that, because the leader may have
// been deposed. So a waiter that has made no attempt reads the keys.
bool Waiter::time_out() {
  if (has_found_nothing_) return finish_with_null();
  if (now() >= deadline_ + local_.config.request_timeout && time_out_at_ != deadline_) {
    request_.settle(Outcome::kNotDone, "no leader has served the command in time");
    return true;
  }
  bool has_error = false;
  if (!command_.reads_streams()) {
    std::vector<Request> reads;
    for (const AwaitedKey& awaited : keys_) {
      const std::vector<std::string_view> words = counting_read(command_.source, awaited);
      reads.emplace_back(*kv::store_commands().find(words[0]), words);
    }
    router_.read(reads, request_.meta.database);
    if (std::ranges::all_of(reads, [](const Request& read) { return read.text == ":0\r\n"; }))
      return finish_with_null();
    has_error = std::ranges::any_of(reads, [](const Request& read) {
      return read.text.starts_with("-WRONGTYPE") || read.refusal.is(kv::Refusal::kRestoring);
    });
  }
  time_out_at_ = now() + std::max(places_.front().pause, kShortestWaiterPause);
  // A blocked client gets no grant for a key of another type. But the key may have had that type all the time, so
  // attempt once.
  return has_error && attempt();
}

bool Waiter::finish_with_error(std::string_view text) {
  request_.settle(Outcome::kDone, {});
  protocol::put_error(request_.text, text);
  return true;
}

bool Waiter::finish_with_null() {
  request_.settle(Outcome::kDone, {});
  protocol::put_null_array(request_.text);
  return true;
}

bool Waiter::unblock(Unblock how) {
  if (is_attempting_) return false;
  unblocked_ = how;
  woken_.notify_one();
  return true;
}

// Divides the keys by shard. Keeps the existing places, except after a reshard, or after a split that has divided the
// keys of one place. The new places then inherit the client's arrival numbers.
void Waiter::make_places() {
  if (map_version_ == local_.map.version() && !places_.empty()) return;
  map_version_ = local_.map.version();
  std::map<GroupId, std::vector<AwaitedKey>> by_shard;
  for (const AwaitedKey& awaited : keys_) by_shard[local_.map.map().owner_of_key(awaited.key)].push_back(awaited);
  const uint64_t layout = local_.map.map().layout().number;
  if (layout_ == layout && by_shard.size() == places_.size()) return;
  layout_ = layout;
  std::map<std::string, uint64_t> arrivals;
  for (const Place& place : places_)
    for (const AwaitedKey& awaited : place.request.keys) arrivals[awaited.key] = place.request.arrival;
  const bool was_blocked = is_blocked();
  drop_places();
  for (auto& [group, keys] : by_shard) {
    const uint16_t slot = local_.map.map().slot_rules().slot_of(keys.front().key);
    places_.push_back({.request = {.waiter = waiters_.add(*this),
                                   .database = request_.meta.database,
                                   .source = command_.source,
                                   .count = command_.count,
                                   .keys = std::move(keys)},
                       .slot = slot,
                       .renew_at = now()});
    WaitRequest& request = places_.back().request;
    request.arrival = arrivals[request.keys.front().key];
    request.is_blocked = was_blocked;
  }
}

void Waiter::drop_places() {
  for (Place& place : places_) {
    leave(place);
    waiters_.remove(place.request.waiter);
  }
  places_.clear();
}

Instant Waiter::next_renewal() const { return std::ranges::min_element(places_, {}, &Place::renew_at)->renew_at; }

void Waiter::renew(Place& place) {
  if (place.leader && !place.is_answered) router_.note_failure(place.request.group, place.leader, {});
  const Router::Destination to = router_.destination_of(place.slot);
  if (to.leader != place.leader) leave(place);
  place.leader = to.leader;
  place.request.group = to.group;
  place.request.epoch = to.epoch;
  place.is_answered = false;
  place.renew_at = now() + local_.config.heartbeat_interval;
  if (place.leader && !waiters_.send(place.leader, place.request)) retry_soon(place);
}

void Waiter::leave(Place& place) {
  const NodeId leader = std::exchange(place.leader, {});
  if (leader) waiters_.send(leader, {.waiter = place.request.waiter});
}

void Waiter::retry_soon(Place& place) {
  place.pause = std::min(std::max(2 * place.pause, kShortestWaiterPause), local_.config.heartbeat_interval);
  place.renew_at = now() + place.pause;
}

void Waiter::end_grant() {
  has_grant_ = false;
  if (!has_claim_) return;
  has_claim_ = false;
  waiters_.release(request_);
}

void Waiter::take(NodeId from, const WaitNotice& notice) {
  Place& place = *std::ranges::find(places_, notice.waiter, [](const Place& one) { return one.request.waiter; });
  if (from != place.leader) return;
  place.is_answered = true;
  if (place.request.arrival == 0) place.request.arrival = notice.arrival;
  switch (notice.kind) {
    case WaitNotice::Kind::kQueued:
      place.request.is_blocked = true;
      place.pause = Duration(0);
      place.renew_at = now() + local_.config.election_timeout;
      return;
    case WaitNotice::Kind::kGrant:
      if (has_grant_ || notice.grant == place.request.used_grant) return;
      place.request.used_grant = notice.grant;
      has_grant_ = true;
      CHECK(!has_claim_);  // each claim() has one release()
      has_claim_ = is_blocked() && command_.count != 0;
      if (has_claim_) waiters_.claim(request_);
      break;
    case WaitNotice::Kind::kRefused:
      router_.note_failure(place.request.group, from, notice.leader);
      retry_soon(place);
      break;
  }
  woken_.notify_one();
}

void Waiter::follow_leader() {
  for (Place& place : places_) {
    const Router::Destination to = router_.destination_of(place.slot);
    if (to.leader == place.leader && to.group == place.request.group && to.epoch == place.request.epoch) continue;
    place.renew_at = now();
    woken_.notify_one();
  }
}

}  // namespace mneme::node
