// A program with small systems whose failures have known stories, for stories.py.
#include <chrono>
#include <thread>

#include "core/fiber/scope.h"
#include "sim/run/workload.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr uint16_t kPort = 7000;

struct Request {
  enum Kind : uint8_t { kRead, kRaise, kBet } kind = kRead;
  void describe(Words& words) { words.choice(kind, {"READ", "RAISE", "BET"}); }
};

// A server with a flag that it forgets in a crash. Some time after a BET, it silently draws whether to fail.
struct Flag final : System {
  static constexpr OptionSpec kOptions[] = {option("real_time", 1, 1'000'000, 1, 1, "that a run takes", "ms")};

  void build(Builder& b) override {
    b.may_damage(1);
    b.servers("s", 1, [&b](Env& env, uint32_t) { return serve(b, env); });
    auto work = [this, &b](Env& env, const Operations<Request>& requests) {
      std::this_thread::sleep_for(std::chrono::milliseconds(b.option("real_time")));
      return requests.perform([&](const Request& request) {
        return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + 1s,
                                    [&] { return ask(b, env, request); });
      });
    };
    add_workload<Request>(b,
                          {.pause = 200ms,
                           .draw = [](Dice& dice) { return Request{dice.one_of({Request::kRead, Request::kRaise})}; },
                           .closing = {{Request::kRead}},
                           .client = work});
  }

  static Result<void> serve(Builder& b, Env& env) {
    const auto listener = TRY(env.network.listen({"s1", kPort}));
    for (uint8_t flag[] = {0}, request[] = {0};;) {
      const auto stream = TRY(listener->accept());
      stream->limit_silence(2s);
      if (!env::read_exactly(*stream, request)) continue;
      if (request[0] == Request::kRaise) flag[0] = 1;
      stream->name_message(flag[0] ? "up" : "<b>down</b>");
      (void)stream->write(flag);
      if (request[0] != Request::kBet) continue;
      env.clock.sleep_for(env.scheduler, 20ms);
      if (env.random.draw(named_site("bet"), 0, 0) % 4 == 0) b.violated("luck", "the bet is lost");
    }
  }

  Result<std::string> ask(Builder& b, Env& env, Request request) {
    const auto stream = TRY(env.network.connect({"s1", kPort}));
    uint8_t byte[] = {request.kind};
    stream->name_message(Words::write(request).words);
    TRY(stream->write(byte));
    TRY(env::read_exactly(*stream, byte));
    if (seen_up && !byte[0]) b.violated("memory", "the flag is down again");
    seen_up |= byte[0] != 0;
    return byte[0] ? "up" : "down";
  }

  Verdict judge() override { return Verdict::holds(); }
  std::string why(const Verdict& failure) const override { return "s1 relies on its " + failure.property; }

  bool seen_up = false;
};

// A system whose failure names the stuck group only in its summary.
struct Groups final : System {
  static constexpr OptionSpec kOptions[] = {option("groups", 1, 99, 21, 21, "of the server")};

  void build(Builder& b) override {
    groups = b.option("groups");
    b.servers("s", 1, [this](Env& env, uint32_t) -> Result<void> {
      env.clock.sleep_for(env.scheduler, 1s);
      for (int64_t group = 1; group <= groups; ++group) {
        const std::string part = fmt::format("group {}", group);
        env::log_event(env.trace, {env::TraceEvent::kBecameLeader, part, 1}, env::Level::kNotice, "vote", "leads {}",
                       part);
        env::log(env.trace, env::Level::kNotice, "plan", "moves shard {}", group);
        env::log(env.trace, env::Level::kNotice, "file", "writes group-{}/log", group);
      }
      for (;;) env.clock.sleep_for(env.scheduler, 1s);
    });
  }
  Verdict judge() override {
    std::string details = "s1 runs\n";
    for (int64_t group = groups; group > 0; --group)
      details += fmt::format("  group {0}: leader\n    log {0}\n", group);
    return Verdict::violated("settling", "the move of shard 2 is stuck", details);
  }

  int64_t groups = 0;
};

// A server that syncs the name of neither of its two files, and needs only one of them after a restart.
struct Files final : System {
  static constexpr std::span<const OptionSpec> kOptions{};

  void build(Builder& b) override {
    b.servers("s", 1, [this, &b](Env& env, uint32_t) -> Result<void> {
      const bool is_restart = has_started;
      has_started = true;
      if (is_restart) {
        if (!env.disk.open("data/file", env::OpenMode::kRead)) b.violated("durability", "the data is gone");
      } else {
        for (const char* folder : {"data", "notes"}) TRY(env.disk.make_dir(folder));
        TRY(env.disk.sync_dir(""));
        for (const char* path : {"data/file", "notes/file"}) TRY(env.disk.open(path, env::OpenMode::kCreate));
      }
      for (;;) env.clock.sleep_for(env.scheduler, 1s);
    });
  }
  Verdict judge() override { return Verdict::holds(); }

  bool has_started = false;
};

}  // namespace

int main(int argc, char** argv) {
  set_program_version("1.4.0");
  return sim::main(argc, argv, {sim::system<Flag>("flag"), sim::system<Groups>("groups"), sim::system<Files>("files")});
}
