// A program with systems whose runs are hard to report, for verdicts.py and users_text.py.
#include <unistd.h>

#include <cstdlib>

#include "core/fiber/mutex.h"
#include "core/fiber/scope.h"
#include "sim/run/models.h"
#include "sim/run/system.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// Has commands for GitHub Actions, Azure Pipelines and terminals, and a byte that is not UTF-8. Wrapping puts one of
// the repeated commands at the beginning of a line.
std::string unruly_text() {
  std::string text =
      "::error::first\n::error::second\r::error::third \x1b[2J \xc2\x9b"
      "2J \xe2\x80\xa8 \xff \"\\ ##[error]a ##vso[task.complete]b St\xc3\xa4"
      "dte";
  for (int i = 0; i < 12; ++i) text += " ::error::x";
  return text;
}

// One server that does nothing, and one client that ends with the faults.
struct Idle : System {
  static constexpr OptionSpec kOptions[] = {option("unused", 0, 9, 0, 0, "changes nothing")};

  void build(Builder& b) override {
    b.servers("s", 1, [](Env& env, uint32_t) -> Result<void> {
      for (;;) env.clock.sleep_for(env.scheduler, 100ms);
    });
    b.clients("c", 1, [this, &b](Env& env, uint32_t) -> Result<void> {
      env.clock.sleep_for(env.scheduler, 50ms);
      work(b, env);
      while (b.world().now() < b.faults_end()) env.clock.sleep_for(env.scheduler, 100ms);
      return {};
    });
  }
  virtual void work(Builder&, Env&) {}
  Verdict judge() override { return Verdict::holds(); }
};

struct WithoutOperations : Idle {
  Verdict judge() override { return linearizable(history); }
  check::History history;
};

struct WithoutReplies final : WithoutOperations {
  void work(Builder& b, Env&) override {
    history.invoke(check::set(1, history.key("k"), history.value("v")), b.world().now());
  }
};

struct WithoutReads final : WithoutOperations {
  void work(Builder& b, Env&) override {
    history.complete(history.invoke(check::set(1, history.key("k"), history.value("v"))), check::Reply::nothing(),
                     b.world().now());
  }
};

// Two fibers of a server lock two mutexes in opposite orders. No client needs them.
struct Deadlocked final : Idle {
  void build(Builder& b) override {
    b.servers("locker", 1, [](Env& env, uint32_t) -> Result<void> {
      fiber::Mutex accounts(env.scheduler), ledger(env.scheduler);
      const auto lock_both = [&](fiber::Mutex& first, fiber::Mutex& second) {
        const std::lock_guard held(first);
        env.clock.sleep_for(env.scheduler, 10ms);
        const std::lock_guard both(second);
      };
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        scope.spawn("audit", [&] { lock_both(ledger, accounts); });
        scope.spawn("transfer", [&] { lock_both(accounts, ledger); });
        for (;;) env.clock.sleep_for(env.scheduler, 1s);
      });
    });
    Idle::build(b);
  }
};

// The second run of --verify, which has MNEME_DISPLACEMENT set, has the same trace but another verdict.
struct Moody final : Idle {
  Verdict judge() override {
    return std::getenv("MNEME_DISPLACEMENT") ? Verdict::violated("mood", "the second run fails") : Verdict::holds();
  }
};

// The second run of --verify has no verdict and no trace hash, like that of a guest that exceeds its CPU time.
SystemKind aborted_the_second_time() {
  SystemKind kind = sim::system<Idle>("aborted");
  kind.run = [run = kind.run](const Recipe& recipe, const RunHooks& hooks) -> Result<RunResult> {
    if (!std::getenv("MNEME_DISPLACEMENT")) return run(recipe, hooks);
    return RunResult{.verdict = RunVerdict::kInconclusive, .property = "CPU time", .summary = "too slow"};
  };
  return kind;
}

// The second run of --verify does not end.
SystemKind stuck_the_second_time() {
  SystemKind kind = sim::system<Idle>("stuck");
  kind.run = [run = kind.run](const Recipe& recipe, const RunHooks& hooks) {
    while (std::getenv("MNEME_DISPLACEMENT")) ::pause();
    return run(recipe, hooks);
  };
  return kind;
}

SystemKind refusing() {
  SystemKind kind = sim::system<Idle>("refusing");
  kind.run = [run = kind.run](const Recipe&, const RunHooks&) -> Result<RunResult> {
    return fail(ErrorCode::kInvalid, "the program is not installed");
  };
  return kind;
}

// Fails with unruly text in every place: a client reads a value that nobody wrote.
struct Unruly : Idle {
  static inline const std::string kWhat = unruly_text();

  void work(Builder& b, Env& env) override {
    env.trace.line(env::Level::kWarn, "client", unruly_text());
    const check::OpId id = history.invoke(check::get(1, history.key(unruly_text())), b.world().now());
    history.complete(id, check::Reply::of(history.value(unruly_text())), b.world().now());
  }
  Verdict judge() override {
    Verdict verdict = linearizable(history);
    verdict.property = verdict.summary = verdict.details = unruly_text();
    return verdict;
  }
  std::string role_of(uint32_t) const override { return unruly_text(); }
  std::string state_of(uint32_t) const override { return unruly_text() + "\n"; }
  std::string table_of(uint32_t) const override { return unruly_text() + "\n"; }
  std::string log_of(uint32_t, uint64_t) const override { return unruly_text() + "\n"; }
  check::History history;
};

struct UnrulyWithoutVerdict final : Unruly {
  Verdict judge() override {
    return {.verdict = RunVerdict::kInconclusive, .property = unruly_text(), .summary = unruly_text()};
  }
};

// Two transactions that each miss the other's append, to a key whose name is markup.
struct WriteSkew final : Idle {
  Verdict judge() override {
    using check::Data;
    const std::string keys[] = {"x", "<img src=x>{{run}}{{cycle}}"};
    check::ModelHistory history;
    for (const uint32_t i : {0U, 1U}) {
      const Data steps = Data::list({Data::list({"r", keys[i], {}}), Data::list({"append", keys[1 - i], i})});
      history.invoke({i + 1, "txn", steps}, (i + 1) * kMillisecond);
    }
    for (const check::OpId id : {0U, 1U}) history.complete(id, history[id].value, (id + 3) * kMillisecond);
    return satisfies(history, {"list-append", "serializable"});
  }
};

}  // namespace

int main(int argc, char** argv) {
  return sim::main(
      argc, argv,
      {sim::system<Idle>("idle"), sim::system<WithoutOperations>("empty"), sim::system<WithoutReplies>("unanswered"),
       sim::system<WithoutReads>("unread"), sim::system<Deadlocked>("deadlocked"), sim::system<Moody>("moody"),
       sim::system<WriteSkew>("skew"), aborted_the_second_time(), stuck_the_second_time(), refusing(),
       sim::system<Unruly>("unruly"), sim::system<UnrulyWithoutVerdict>("undecided")});
}
