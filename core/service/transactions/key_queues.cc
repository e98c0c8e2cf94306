#include "core/service/transactions/key_queues.h"

#include <algorithm>

#include "core/base/check.h"

namespace mneme::node {

KeyQueues::Place::Place(KeyQueues& queues, std::vector<uint64_t> keys, RequestBudget& budget)
    : queues_(queues),
      keys_(std::move(keys)),
      ticket_(++queues.last_ticket_),
      budget_(budget),
      moved_(queues.env_.scheduler) {
  std::ranges::sort(keys_);
  keys_.erase(std::ranges::unique(keys_).begin(), keys_.end());
  queues_.by_ticket_[ticket_] = this;
  for (const uint64_t key : keys_) queues_.by_key_[key].places[ticket_] = this;
}

void KeyQueues::Place::leave() {
  queues_.by_ticket_.erase(ticket_);
  const Instant now = queues_.env_.clock.now();
  for (const uint64_t key : std::exchange(keys_, {})) {
    const auto found = queues_.by_key_.find(key);
    Queue& queue = found->second;
    const bool was_first = queue.first() == this;
    queue.places.erase(ticket_);
    if (queue.places.empty()) {
      queues_.by_key_.erase(found);
    } else if (was_first) {
      queue.moved_at = now;
      queue.first()->moved_.notify_one();
    }
  }
  CHECK(!queues_.by_ticket_.empty() || queues_.by_key_.empty());
}

bool KeyQueues::Place::is_first() const {
  return std::ranges::all_of(keys_, [this](uint64_t key) { return queues_.by_key_.at(key).first() == this; });
}

bool KeyQueues::Place::wait(Duration longest_stall) {
  CHECK(state_ == State::kWaiting);
  env::Clock& clock = queues_.env_.clock;
  for (Instant moved_at = clock.now();;) {
    moved_.wait_until([this] { return state_ != State::kAboard; });
    if (state_ == State::kServed) return false;
    for (const uint64_t key : keys_)
      if (const Queue& queue = queues_.by_key_.at(key); queue.first() != this)
        moved_at = std::max(moved_at, queue.moved_at);
    const Instant until = std::min(budget_.deadline(), moved_at + longest_stall);
    if (!is_first() && clock.now() < until) {
      moved_.wait_until(clock.timers(), until, [this] { return state_ != State::kWaiting || is_first(); });
      continue;
    }
    // Yield, so that the UNLOCKs of the previous group leave first, and units that go on at the same moment form one
    // group.
    queues_.env_.scheduler.yield();
    if (state_ == State::kWaiting) break;
  }
  state_ = State::kRunning;
  return true;
}

void KeyQueues::Place::touch() const {
  if (queues_.by_ticket_.size() > 1)
    for (const uint64_t key : keys_) queues_.touch(key);
}

void KeyQueues::Place::pass_time() const {
  if (queues_.by_ticket_.size() == 1) return;
  for (const uint64_t key : keys_) {
    const auto& places = queues_.by_key_.at(key).places;
    for (auto next = places.upper_bound(ticket_); next != places.end(); ++next) next->second->budget_.note_wait();
  }
}

// A unit cannot follow if one of its other keys is in use, because the whole group would wait for that key. But a group
// that begins again keeps its members: it has reserved their keys, which nobody could lock if it did not come back for
// them.
bool KeyQueues::Place::can_follow(const Place& first) const {
  if (state_ != State::kWaiting || shared_requests.empty()) return false;
  return followed_ == first.ticket_ || std::ranges::all_of(keys_, [&](uint64_t key) {
           return std::ranges::binary_search(first.keys_, key) ||
                  queues_.by_key_.at(key).first()->state_ == State::kWaiting;
         });
}

std::vector<KeyQueues::Place*> KeyQueues::Place::followers(size_t max_count) const {
  std::vector<Place*> all;
  for (const uint64_t key : keys_) {
    const size_t end = all.size() + max_count;
    for (const auto& [ticket, place] : queues_.by_key_.at(key).places) {
      if (all.size() == end) break;
      if (place->state_ == State::kWaiting) all.push_back(place);
    }
  }
  std::ranges::sort(all, {}, [this](const Place* one) { return std::pair(one->followed_ != ticket_, one->ticket_); });
  all.erase(std::ranges::unique(all).begin(), all.end());
  std::erase_if(all, [this](const Place* place) { return !place->can_follow(*this); });
  return all;
}

uint64_t KeyQueues::Place::board(const Place& first) {
  CHECK(state_ == State::kWaiting);  // a unit is in one group at a time
  CHECK(first.state_ == State::kRunning);
  CHECK(!shared_requests.empty());
  CHECK(!first.shared_requests.empty());
  followed_ = first.ticket_;
  state_ = State::kAboard;
  return ticket_;
}

void KeyQueues::Place::alight(bool is_served) {
  CHECK(state_ == State::kAboard);
  state_ = is_served ? State::kServed : State::kWaiting;
  if (is_served) leave();
  moved_.notify_one();
}

size_t KeyQueues::length(uint64_t key) const {
  const auto queue = by_key_.find(key);
  return queue != by_key_.end() ? queue->second.places.size() : 0;
}

void KeyQueues::touch(uint64_t key) { by_key_.at(key).moved_at = env_.clock.now(); }

KeyQueues::Place* KeyQueues::find(uint64_t ticket) const {
  const auto found = by_ticket_.find(ticket);
  return found != by_ticket_.end() ? found->second : nullptr;
}

}  // namespace mneme::node
