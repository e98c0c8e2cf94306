// Systems with the usual mistakes of C++ in fibers, and some that only look like them, for mistakes.py.
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <future>
#include <mutex>
#include <stdexcept>

#include "sim/run/system.h"

using namespace mneme;

namespace {

void nap(Env& env) { env.clock.sleep_for(env.scheduler, 10ms); }

void compute_for(Duration cpu_time) {
  const std::clock_t end = std::clock() + CLOCKS_PER_SEC * cpu_time / 1s;
  while (std::clock() < end) continue;
}

void holds_mutex(Env& env) {
  std::mutex mutex;
  (void)fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    scope.spawn("holder", [&] {
      const std::lock_guard held(mutex);
      for (;;) nap(env);
    });
    nap(env);
    const std::lock_guard held(mutex);
  });
}

void awaits_future(Env&) {
  std::promise<void> promise;
  promise.get_future().wait();
}

void catches_all(Env& env) {
  for (;;) {
    try {
      nap(env);
    } catch (...) {
      continue;
    }
  }
}

void spins(Env& env) {
  for (const Instant end = env.clock.now() + 1ms; env.clock.now() < end;) continue;
}

void yields(Env& env) {
  for (const Instant end = env.clock.now() + 1s; env.clock.now() < end;) env.scheduler.yield();
}

void aborts(Env&) { std::abort(); }
void exits(Env&) { std::exit(0); }
void fails_check(Env& env) { CHECK(env.scheduler.cancelled()); }
void throws(Env&) { throw std::out_of_range("no such account"); }

void writes_null(Env&) {
  int* volatile pointer = nullptr;
  *pointer = 1;
}

void calls_null(Env&) {
  void (*volatile function)() = nullptr;
  function();
}

void recurses(Env& env) {
  if (!env.scheduler.cancelled()) recurses(env);
}

void lingers(Env& env) {
  struct Slow {
    ~Slow() { nap(env); }
    Env& env;
  };
  (void)fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + 1ms, [&] {
    const Slow slow{env};
    return Result<void>();
  });
}

void aborts_after_restart(Env& env) {
  if (!env.disk.open("started", env::OpenMode::kCreate)) std::abort();
}

void computes_long(Env&) { compute_for(500ms); }

void computes_often(Env& env) {
  for (int i = 0; i < 25; ++i) {
    compute_for(20ms);
    nap(env);
  }
}

void prints_much(Env&) { std::puts(std::string(1'000'000, 'x').c_str()); }

// Server s2 does the work after 100 ms, in its fiber "worker".
class OneWorker : public sim::System {
 public:
  explicit OneWorker(void (*work)(Env&)) : work_(work) {}
  void build(sim::Builder& b) override {
    b.servers("s", 2, [this](Env& env, uint32_t number) {
      env.clock.sleep_for(env.scheduler, 100ms);
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        if (number == 2) scope.spawn("worker", [&] { work_(env); });
        env.clock.sleep_until(env.scheduler, kNever);
      });
    });
  }
  sim::Verdict judge() override { return sim::Verdict::holds(); }

 private:
  void (*work_)(Env&);
};

struct SlowOracles final : OneWorker {
  using OneWorker::OneWorker;
  void build(sim::Builder& b) override {
    OneWorker::build(b);
    b.at_rest([this] { return judge(); });
  }
  sim::Verdict judge() override {
    compute_for(500ms);
    return sim::Verdict::holds();
  }
};

struct ThrowingJudge final : OneWorker {
  using OneWorker::OneWorker;
  sim::Verdict judge() override { throw std::logic_error("no verdict"); }
};

template <class S = OneWorker>
sim::SystemKind with(const char* name, void (*work)(Env&)) {
  return sim::system_of(name, name, {}, [work] { return std::make_unique<S>(work); });
}

}  // namespace

int main(int argc, char** argv) {
#define WITH(work) with(#work, work)
  return sim::main(
      argc, argv,
      {WITH(holds_mutex), WITH(awaits_future), WITH(catches_all), WITH(spins), WITH(yields), WITH(aborts), WITH(exits),
       WITH(fails_check), WITH(throws), WITH(writes_null), WITH(calls_null), WITH(recurses), WITH(lingers),
       WITH(aborts_after_restart), WITH(computes_long), WITH(computes_often), WITH(prints_much),
       with<SlowOracles>("slow_oracles", nap), with<ThrowingJudge>("throwing_judge", nap)});
}
