#include "core/fiber/mutex.h"

#include <algorithm>
#include <map>

namespace mneme::fiber {

struct Mutex::Wait {
  const Mutex& mutex;
  const Fiber& fiber;
  Wait* older;
  Wait* newer = nullptr;

  void unlink() const {
    (newer ? newer->older : newest_wait_) = older;
    if (older) older->newer = newer;
  }
};

thread_local Mutex::Wait* Mutex::newest_wait_ = nullptr;

void Mutex::wait_for_handover() {
  Wait wait{*this, handover_.scheduler().current(), newest_wait_};
  if (wait.older) wait.older->newer = &wait;
  newest_wait_ = &wait;
  try {
    handover_.wait();
  } catch (...) {  // a destructor would not run if the exception then abandons the fiber
    wait.unlink();
    throw;
  }
  wait.unlink();
}

std::vector<const Fiber*> Mutex::find_deadlock() {
  std::map<uint64_t, const Wait*> waits;  // Keyed by fiber id.
  for (const Wait* wait = newest_wait_; wait; wait = wait->older) waits[wait->fiber.id()] = wait;
  while (!waits.empty()) {
    std::vector<const Fiber*> path;
    uint64_t next = waits.begin()->first;
    while (const auto wait = waits.extract(next)) {
      path.push_back(&wait.mapped()->fiber);
      next = wait.mapped()->mutex.holder_;
    }
    if (const auto first = std::ranges::find(path, next, &Fiber::id); first != path.end()) return {first, path.end()};
  }
  return {};
}

}  // namespace mneme::fiber
