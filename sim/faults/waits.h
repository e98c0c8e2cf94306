// Names the places at which the fibers of servers suspend, so that a fault can hold a fiber there (World::hold_fiber).
//
// The name of a place consists of the fiber's name and of its last step, which is a disk operation, a message or a
// probe. It has no address and no line number, so it is the same in every build:
//
//   'checkpoints' after 'rename' group-2/checkpoint-7.part     the rename itself; numbers are no part of the name
//   'checkpoints' after 'checkpoint_written'                   the wait for the log's next sync
//   'forward' before its first turn
//
// A step names only the next two suspensions. All later ones share one name per kind of fiber.
#pragma once

#include <array>
#include <functional>
#include <string>
#include <string_view>

#include "sim/world/world.h"

namespace mneme::sim {

// A suspension that is about to end.
struct Wait {
  const fiber::Fiber& fiber;
  uint64_t place;         // a hash of the name
  std::string_view step;  // The fiber's last step, or empty if there is no recent one.
  // The path of the fiber's last disk operation, if the fiber has kept making steps since. Otherwise empty.
  std::string_view path;

  std::string text() const;
};

class Waits {
 public:
  // Calls `ending` before each time slice of a fiber on machines 1 to `servers`, until stop(). `ending` must not
  // suspend. Keeps the world's present observers of steps and probes. This object must exist until World::run()
  // returns.
  Waits(World& world, uint32_t servers, std::function<void(const Wait&)> ending);
  Waits(const Waits&) = delete;
  Waits& operator=(const Waits&) = delete;

  void stop();

 private:
  // The last step of a fiber.
  struct Trail {
    uint64_t fiber = 0;       // Fiber::id()
    uint64_t name = 0;        // a hash of the fiber's name
    uint64_t time_slice = 0;  // Fiber::turns() when the step was made.
    std::string_view step;
    std::string path;  // See Wait::path.
  };
  // The size of trails_. Fibers whose ids differ by a multiple of it overwrite each other's entry.
  static constexpr size_t kTrails = 1024;

  Trail& trail_of(const fiber::Fiber& fiber);
  void note(const RunTrace::Step& step);
  void before_time_slice(const fiber::Fiber& fiber);

  World& world_;
  uint32_t servers_;  // 0 after stop()
  std::function<void(const Wait&)> ending_;
  std::array<Trail, kTrails> trails_;
};

}  // namespace mneme::sim
