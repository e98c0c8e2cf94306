#include "core/service/blocking/waiter.h"

#include <fmt/format.h>

#include <algorithm>
#include <forward_list>

#include "core/kv/commands/streams/id.h"
#include "core/kv/errors.h"
#include "core/protocol/reply.h"
#include "core/service/access/logins.h"
#include "core/service/elements.h"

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

Waiter::Waiter(Server& server, Client& client, Request& request, const BlockingCommand& command)
    : server_(server),
      client_(client),
      request_(request),
      command_(command),
      route_(route_of(*request.spec, request.args())),
      deadline_(now() + command.timeout),
      time_out_at_(deadline_),
      place_{.waiter = server.waiters.add(*this),
             .database = request.meta.database,
             .source = command.source,
             .count = command.count},
      renew_at_(now()),
      woken_(server.env.scheduler) {
  client_.waiter = this;
}

Waiter::~Waiter() {
  client_.waiter = nullptr;
  server_.waiters.remove(place_.waiter);
}

void Waiter::run() {
  for (bool is_settled = prepare(); !is_settled;) is_settled = step();
  leave_place();
  end_turn();
}

bool Waiter::prepare() {
  if (const size_t most = server_.env.tuning.awaited_bytes; command_.awaited_bytes() > most)
    return finish_with_error(fmt::format("ERR the keys of a blocking command exceed the maximum of {} bytes", most));
  if (!command_.reads_streams()) {
    request_.settle(Outcome::kDone, server_.waiters.reply_without_keys(request_));
    if (!is_null_reply(request_.text)) return true;
  }
  if (command_.source == WaitSource::kStream && resolve_last_ids()) return true;
  for (size_t i = 0; i < command_.keys.size(); ++i)
    place_.keys.push_back({std::string(command_.keys[i]), std::string(command_.detail(i))});
  return false;
}

// Replaces each `$` by the stream's last id, and each `+` by the id before, so that all attempts ask for the same
// entries.
bool Waiter::resolve_last_ids() {
  std::vector<Request> reads;
  for (size_t i = 0; i < command_.keys.size(); ++i)
    if (command_.ids[i] == "$" || command_.ids[i] == "+")
      reads.emplace_back(std::vector<std::string>{"mneme.lastid", std::string(command_.keys[i])});
  server_.router.read(reads, place_.database);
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
  if (route_.spread != Spread::kSlot && server_.data_shards() > 1) return finish_with_error(kv::kCrossSlot);
  if (has_turn_) return attempt();
  if (now() >= renew_at_) {
    if (command_.reads_streams() && !has_found_nothing_) return attempt();
    renew_place();
    if (has_turn_) return attempt();
  }
  if (now() >= time_out_at_) return time_out();
  const Instant until = std::min(renew_at_, time_out_at_);
  const Instant since = now();
  woken_.wait_until(server_.env.clock.timers(), until, [&] { return has_turn_ || unblocked_ || renew_at_ < until; });
  waited_ += now() - since;
  return false;
}

bool Waiter::attempt() {
  if (const auto refusal = refusal_for_user(server_, client_, *request_.spec, request_.args()))
    return finish_with_error(*refusal);
  is_attempting_ = true;
  server_.router.try_once(request_, route_.slot);
  is_attempting_ = false;
  end_turn();
  if (request_.outcome == Outcome::kNotDone) {
    leave_place();
    retry_soon();
    return false;
  }
  if (request_.outcome == Outcome::kUnknown || !is_null_reply(request_.text)) return true;
  has_found_nothing_ = true;
  renew_at_ = now();
  return now() >= deadline_ && finish_with_null();
}

// A null says that the keys were empty. The silence of a leader does not prove that, because it may have been deposed.
// So a waiter that has made no attempt reads the keys.
bool Waiter::time_out() {
  if (has_found_nothing_) return finish_with_null();
  if (now() >= deadline_ + server_.config.request_timeout && time_out_at_ != deadline_) {
    request_.settle(Outcome::kNotDone, "no leader has served the command in time");
    return true;
  }
  bool has_wrong_type = false;
  if (!command_.reads_streams()) {
    std::vector<Request> reads;
    for (const AwaitedKey& awaited : place_.keys) {
      const std::vector<std::string_view> words = counting_read(place_.source, awaited);
      reads.emplace_back(*kv::store_commands().find(words[0]), words);
    }
    server_.router.read(reads, place_.database);
    if (std::ranges::all_of(reads, [](const Request& read) { return read.text == ":0\r\n"; }))
      return finish_with_null();
    has_wrong_type =
        std::ranges::any_of(reads, [](const Request& read) { return read.text.starts_with("-WRONGTYPE"); });
  }
  time_out_at_ = now() + std::max(pause_, kShortestWaiterPause);
  // Such a key gives a blocked client no turn, but may have had its type all the time.
  return has_wrong_type && attempt();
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

void Waiter::renew_place() {
  if (leader_ && !is_answered_) server_.router.note_failure(place_.group, leader_, {});
  const Router::Destination to = server_.router.destination_of(route_.slot);
  if (to.leader != leader_) leave_place();
  leader_ = to.leader;
  place_.group = to.group;
  place_.epoch = to.epoch;
  is_answered_ = false;
  renew_at_ = now() + server_.config.heartbeat_interval;
  if (leader_ && !server_.waiters.send(leader_, place_)) retry_soon();
}

void Waiter::leave_place() {
  if (const NodeId leader = std::exchange(leader_, {})) server_.waiters.send(leader, {.waiter = place_.waiter});
}

void Waiter::retry_soon() {
  pause_ = std::min(std::max(2 * pause_, kShortestWaiterPause), server_.config.heartbeat_interval);
  renew_at_ = now() + pause_;
}

void Waiter::end_turn() {
  has_turn_ = false;
  if (std::exchange(has_claim_, false)) server_.waiters.release(request_);
}

void Waiter::take(NodeId from, const WaitNotice& notice) {
  if (from != leader_) return;
  is_answered_ = true;
  if (place_.arrival == 0) place_.arrival = notice.arrival;
  switch (notice.kind) {
    case WaitNotice::Kind::kQueued:
      place_.is_blocked = true;
      pause_ = Duration(0);
      renew_at_ = now() + server_.config.election_timeout;
      return;
    case WaitNotice::Kind::kTurn:
      if (has_turn_ || notice.turn == place_.used_turn) return;
      place_.used_turn = notice.turn;
      has_turn_ = true;
      has_claim_ = is_blocked() && place_.count != 0;
      if (has_claim_) server_.waiters.claim(request_);
      break;
    case WaitNotice::Kind::kRefused:
      server_.router.note_failure(place_.group, from, notice.leader);
      retry_soon();
      break;
  }
  woken_.notify_one();
}

void Waiter::follow_leader() {
  const Router::Destination to = server_.router.destination_of(route_.slot);
  if (to.leader == leader_ && to.group == place_.group && to.epoch == place_.epoch) return;
  renew_at_ = now();
  woken_.notify_one();
}

}  // namespace mneme::node
