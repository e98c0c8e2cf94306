// Jobs: computations that run on another core while the fibers of the reactor go on.
//
//   const uint64_t sum = env.workers.run([&] { return xxh3(block); });   // suspends
//
// A job is a pure function of memory that nothing else changes until run() returns. It calls no part of Env, does not
// suspend, and takes a few milliseconds at most, because a cancellation waits for it. A real process runs it on a
// thread; the simulator runs it at a drawn moment, so seeds repeat. The simulator therefore exposes a job that reads
// memory which a fiber changes meanwhile. It cannot find data races, so run real tests with ThreadSanitizer.
//
// Handing a job over wakes a thread, so tiny jobs gain nothing.
#pragma once

#include <exception>
#include <functional>
#include <optional>
#include <type_traits>
#include <utility>

namespace mneme::env {

// This base class has no threads, and calls each job at once.
class Workers {
 public:
  virtual ~Workers() = default;

  // Returns the job's result, or throws its exception. May suspend, and is not cancellable. Jobs of several fibers may
  // overlap, and end in any order.
  template <class Job>
  auto run(Job&& job) const {
    if constexpr (std::is_void_v<std::invoke_result_t<Job&>>) {
      std::exception_ptr thrown;
      execute([&] {
        try {
          job();
        } catch (...) {
          thrown = std::current_exception();
        }
      });
      if (thrown) std::rethrow_exception(thrown);
    } else {
      std::optional<std::invoke_result_t<Job&>> result;
      run([&]() -> void { result.emplace(job()); });
      return std::move(*result);
    }
  }
  // Returns false if a job blocks the other fibers while it runs.
  virtual bool are_parallel() const { return false; }

 private:
  // Returns when `work` has run. `work` does not throw.
  virtual void execute(const std::function<void()>& work) const { work(); }
};

extern const Workers kNoWorkers;

}  // namespace mneme::env
