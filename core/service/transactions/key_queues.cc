#include "core/service/transactions/key_queues.h"

#include <algorithm>

namespace mneme::node {

KeyQueues::Place::Place(KeyQueues& queues, std::set<uint64_t> keys)
    : queues_(queues), keys_(std::move(keys)), moved_(queues.env_.scheduler) {
  for (const uint64_t key : keys_) queues_.by_key_[key].places.push_back(this);
}

KeyQueues::Place::~Place() {
  for (const uint64_t key : keys_) {
    const auto queue = queues_.by_key_.find(key);
    std::erase(queue->second.places, this);
    queue->second.moved_at = queues_.env_.clock.now();
    if (queue->second.places.empty())
      queues_.by_key_.erase(queue);
    else
      queue->second.places.front()->moved_.notify_one();
  }
}

bool KeyQueues::Place::is_first() const {
  return std::ranges::all_of(keys_, [this](uint64_t key) { return queues_.by_key_.at(key).places.front() == this; });
}

void KeyQueues::Place::wait(Instant deadline) {
  env::Clock& clock = queues_.env_.clock;
  for (Instant moved_at = clock.now(); !is_first();) {
    for (const uint64_t key : keys_)
      if (const Queue& queue = queues_.by_key_.at(key); queue.places.front() != this)
        moved_at = std::max(moved_at, queue.moved_at);
    const Instant until = std::min(deadline, moved_at + queues_.longest_stall_);
    if (clock.now() >= until) return;
    moved_.wait_until(clock.timers(), until, [this] { return is_first(); });
  }
}

}  // namespace mneme::node
