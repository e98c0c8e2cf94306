// A lock that a client holds for a limited time (a lease), and the storage that the lock protects.
//
//   lease sim                     no write takes effect after a write of a later holder of the lock
//   lease sim --set fencing=0     the storage does not check tokens: a write takes effect after its lease has ended
//   lease sim --branch 8          each run also branches where it first reaches a probe, such as an old token
//
// The lock server grants the lock to one client at a time, with a token that is higher than all earlier ones. The
// holder checks its clock before each write, but the process may pause after the check, or the message may be delayed,
// until the next holder has written. So a lease alone gives mutual exclusion only as a best effort. Fencing makes the
// writes safe: the storage refuses each token that is lower than the highest one that it has accepted. See Martin
// Kleppmann, "How to do distributed locking" (2016).
#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "mneme/core/base/text.h"
#include "mneme/core/fiber/scope.h"
#include "mneme/core/fiber/sync.h"
#include "mneme/sim/run/workload.h"

using namespace mneme;

namespace {

constexpr uint16_t kPort = 7000;
constexpr Duration kTimeout = 500ms;

// --- Messages and files: each is one number

std::string encode(uint64_t number) {
  std::string out;
  Writer(out).u64(number);
  return out;
}

Result<uint64_t> receive(env::Stream& stream) {
  uint8_t bytes[8];
  TRY(env::read_exactly(stream, bytes));
  return load_le<uint64_t>(bytes);
}

// Sends a request and returns the reply. After an error the server may still execute the request, even much later.
Result<uint64_t> ask(Env& env, const char* server, std::string_view name, uint64_t request) {
  const Instant deadline = env.clock.now() + kTimeout;
  return fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&]() -> Result<uint64_t> {
    const auto stream = TRY(env.network.connect({server, kPort}));
    stream->name_message(fmt::format("{} {}", name, request));  // for traces and diagrams
    TRY(stream->write(as_bytes(encode(request))));
    return receive(*stream);
  });
}

// Replies to each request with answer(request), one request at a time. An error of answer() ends the server.
template <class Answer>
Result<void> serve(Env& env, const char* name, Answer answer) {
  const auto listener = TRY(env.network.listen({name, kPort}));
  fiber::Semaphore turn(env.scheduler, 1);
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    for (;;) {
      std::shared_ptr<env::Stream> stream = TRY(listener->accept());
      scope.spawn("connection", [&, stream]() -> Result<void> {
        while (const auto request = receive(*stream)) {
          turn.acquire();
          const Result<uint64_t> reply = answer(*request);
          turn.release();
          stream->name_message(TRY(reply) == 0 ? "refused" : "granted");
          if (!stream->write(as_bytes(encode(*reply)))) break;
        }
        return {};  // the client has gone
      });
    }
  });
}

// The highest token that a server has saved; 0 if there is none.
Result<uint64_t> load_token(Env& env) {
  const auto saved = env::read_file(env.disk, "token", 8);
  if (!saved && saved.error().code == ErrorCode::kNotFound) return 0;
  return Reader(TRY(saved)).u64();
}
Result<void> save_token(Env& env, uint64_t token) {
  return env::replace_file(env.disk, "", "token", as_bytes(encode(token)));
}

// --- The system

// The only operation: takes the lock if necessary, and writes.
struct Write {
  void describe(sim::Words& words) { words.literal("WRITE"); }
};

struct Grant {
  uint64_t token;
  sim::WorldTime at;
  uint64_t client;
};

struct Lease final : sim::System {
  static constexpr std::string_view kWhat = "a lock with leases and fencing tokens, and the storage that it protects";
  static constexpr sim::OptionSpec kOptions[] = {
      sim::option("clients", 1, 16, 2, 5, "client processes"),
      sim::option("lease", 200, 1000, 200, 1000, "how long a client holds the lock", "ms"),
      sim::option("fencing", 0, 1, 1, 1, "0: a bug; the storage accepts writes with old tokens")};

  void build(sim::Builder& b) override {
    run = &b;
    lease = b.option("lease") * 1ms;
    b.servers("lock", 1, [this](Env& env, uint32_t) { return grant_locks(env); });
    b.servers("storage", 1, [this](Env& env, uint32_t) { return store_writes(env); });
    sim::add_workload<Write>(b, {.clients = b.option("clients"),
                                 .pause = 25ms,
                                 .draw = [](sim::Dice&) { return Write{}; },
                                 .closing = {Write{}},
                                 .client = std::bind_front(&Lease::work, this)});
  }

  // A request is the number of a client. The reply is a token, or 0 while another client has the lock.
  Result<void> grant_locks(Env& env) {
    uint64_t token = TRY(load_token(env));
    Instant free_at = env.clock.now() + lease;  // a lease from before the restart may still run
    return serve(env, "lock1", [&](uint64_t client) -> Result<uint64_t> {
      if (env.clock.now() < free_at) return 0;
      TRY(save_token(env, token + 1));  // before the reply; otherwise a restart could grant the same token again
      free_at = env.clock.now() + lease;
      grants.push_back({++token, run->world().now(), client});
      return token;
    });
  }

  // A request is a write, of which only the token matters here. The reply is 1 if the write was accepted, otherwise 0.
  Result<void> store_writes(Env& env) {
    uint64_t highest = TRY(load_token(env));
    return serve(env, "storage1", [&](uint64_t token) -> Result<uint64_t> {
      if (token < highest) {
        env.trace.reached(named_probe<"write with an old token">);
        if (run->option("fencing") != 0) return 0;
      }
      TRY(save_token(env, token));  // a real storage saves the data in the same atomic step
      highest = token;
      took_effect(token);
      return 1;
    });
  }

  Result<void> work(Env& env, const sim::Operations<Write>& operations) {
    uint64_t token = 0;
    Instant lease_end;
    return operations.perform([&](const Write&) -> Result<std::string> {
      if (const Instant now = env.clock.now(); now >= lease_end) {
        token = TRY(ask(env, "lock1", "lock for client", operations.client()));
        if (token != 0) lease_end = now + lease;  // counted from the request, so it is never later than the server's
      }
      if (env.clock.now() >= lease_end) return fail(ErrorCode::kBusy, "does not hold the lock");
      const auto accepted = ask(env, "storage1", "write with token", token);
      if (env.clock.now() >= lease_end) env.trace.reached(named_probe<"lease ended during a write">);
      if (TRY(accepted) == 0) return fail(ErrorCode::kRefused, "the token is old");
      return fmt::format("OK, with token {}", token);
    });
  }

  // A property that is checked during the run, so reports know the moment of its violation.
  void took_effect(uint64_t token) {
    if (stale != 0) return;
    newest = std::max(newest, token);
    if (token == newest) return;
    stale = token;
    run->violated("fencing", "a write took effect after a write of a later holder of the lock");
  }

  // A property that is checked after the run.
  sim::Verdict judge() override {
    const auto twice = std::ranges::adjacent_find(grants, std::greater_equal(), &Grant::token);
    if (twice == grants.end()) return sim::Verdict::holds();
    return sim::Verdict::violated("unique tokens",
                                  fmt::format("token {} was granted after token {}", twice[1].token, twice[0].token));
  }

  std::string why(const sim::Verdict& failure) const override {
    if (failure.property != "fencing") return "";
    auto granted = [&](uint64_t token) {
      const Grant& grant = *std::ranges::find(grants, token, &Grant::token);
      return fmt::format("token {}, which c{} got at {}", token, grant.client, format_seconds(grant.at));
    };
    return fmt::format("the storage accepted {}, after {}", granted(stale), granted(newest));
  }

  sim::Builder* run = nullptr;
  Duration lease{};
  std::vector<Grant> grants;
  uint64_t newest = 0;  // the highest token of a write that took effect
  uint64_t stale = 0;   // the first lower token whose write took effect later; 0: none
};

}  // namespace

int main(int argc, char** argv) { return sim::main(argc, argv, {sim::system<Lease>("lease")}); }
