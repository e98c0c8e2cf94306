// A client process of a kv run that uses the client library, as an application does, with or without a session.
//
// The outcome that the library reports enters the history, and the oracles check it:
//   kDone     the reply must be the model's
//   kNotDone  the command must not be in any log
//   kUnknown  the command may have been executed, or not
// A call is one operation, however often the library sends the command, and is executed at most once. Reads are the
// exception: the library sends them again without a sequence number, so they may be executed several times.
//
// A client that pipelines makes its calls from several fibers at once. A killed process leaves its calls without a
// return; its successor has a new client with a new session.
#include <fmt/format.h>

#include "sim/store/clients/client_process.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr Duration kPauseAfterLibraryFailure = 30ms;

class LibraryClient final : public KvClientProcess, private client::Observer {
 public:
  using KvClientProcess::KvClientProcess;

  Result<void> run(Env& env) override {
    auto use = [&](client::Client& client) {
      for_each_group(env, [&](Group group) {
        if (group.size() == 1) return perform(env, client, group[0]);
        const auto ended = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
          for (const PlannedOp& op : group) scope.spawn("caller", [&] { perform(env, client, op); });
        });
        CHECK(ended.has_value());
      });
    };
    return with_library(env, own_.plan.style == ClientStyle::kLibrarySession, use, this);
  }

 private:
  void perform(Env& env, client::Client& client, const PlannedOp& op) {
    const size_t record = recorder_.begin(op);
    recorder_.record(record).repeats = op.kind == OpKind::kGet;
    const Words words = recorder_.record(record).args;  // records move when others are added
    const std::vector<std::string_view> args(words.begin(), words.end());
    const Instant begun = env.clock.now();
    client::Answer answer = client.call(args, {.tag = record + 1});
    const bool done = answer.outcome == client::Outcome::kDone;
    // The library repeats reads and numbered writes until its next pause would end after the deadline.
    const bool repeatable =
        op.kind == OpKind::kGet || (own_.plan.style == ClientStyle::kLibrarySession && !answer.why.contains("session"));
    if (const Duration taken = env.clock.now() - begun;
        !done && repeatable && taken < own_.timeout * own_.plan.timeout_factor / 4)
      own_.found({"service", fmt::format("the client library gives up {} after only {} ms: {}",
                                         recorder_.record(record).text(), taken / 1ms, answer.why)});
    // With -OOM a node refuses the command before it enters a log. No other reply in this workload means that.
    const bool is_refused = done ? answer.raw.starts_with("-OOM") : answer.outcome == client::Outcome::kNotDone;
    const auto outcome = is_refused ? ClientOutcome::kFailed : done ? ClientOutcome::kOk : ClientOutcome::kUnknown;
    recorder_.finish(record, outcome, done ? std::move(answer.raw) : fmt::format("-{}\r\n", answer.why));
    if (!done) sleep_for(env, kPauseAfterLibraryFailure);
  }

  void sent(const client::Request& request, uint64_t stream, uint64_t nth) override {
    if (request.tag == 0) return;
    const bool numbered = request.number != 0;
    recorder_.sent(request.tag - 1, stream, nth,
                   numbered ? SessionNumber{request.session->id().value, request.number} : SessionNumber{});
  }

  HistoryRecorder recorder_{own_.world, own_.history, own_.number};
};

}  // namespace

std::unique_ptr<KvClientProcess> make_library_client(const ClientParts& parts) {
  return std::make_unique<LibraryClient>(parts);
}

}  // namespace mneme::sim
