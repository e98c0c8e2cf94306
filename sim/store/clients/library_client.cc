#include "sim/store/clients/library_client.h"

#include <fmt/format.h>

#include "core/fiber/scope.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {
constexpr Duration kPauseAfterLibraryFailure = 30ms;
}  // namespace

Result<void> KvLibraryClient::run(Env& env) {
  client::Options options{.seeds = nodes_(),
                          .sessions = plan_.style == ClientStyle::kLibrarySession,
                          .timeout = timeout_ * plan_.timeout_factor,
                          .connect_timeout = timeout_,
                          .silence = timeout_,
                          .max_requests = plan_.max_requests,
                          .observer = this};
  return client::with_client(env, std::move(options), [&](client::Client& client) {
    for (;;) {
      next_ = plan_.skip_overdue(next_, world_.now());
      if (finished()) break;
      const PlannedOp& op = plan_.operations[next_];
      env.clock.sleep_for(env.scheduler, Duration(op.at - world_.now()));
      const size_t first = std::exchange(next_, plan_.end_of_group(next_));
      perform_together(env, client, first, next_ - first);
    }
  });
}

void KvLibraryClient::perform_together(Env& env, client::Client& client, size_t first, size_t count) {
  if (count == 1) return perform(env, client, plan_.operations[first]);
  auto ended = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    for (size_t i = first; i < first + count; ++i)
      scope.spawn("caller", [&, i] { perform(env, client, plan_.operations[i]); });
  });
  CHECK(ended.has_value());
}

void KvLibraryClient::perform(Env& env, client::Client& client, const PlannedOp& op) {
  const size_t record = recorder_.begin(op);
  recorder_.record(record).repeats = op.kind == OpKind::kGet;
  const std::vector<std::string> words = recorder_.record(record).args;  // records move when others are added
  const std::vector<std::string_view> args(words.begin(), words.end());
  const Instant begun = env.clock.now();
  client::Answer answer = client.call(args, {.tag = record + 1});
  const bool done = answer.outcome == client::Outcome::kDone;
  // The library repeats reads and numbered writes until its next pause would end after the deadline.
  const bool repeatable =
      op.kind == OpKind::kGet || (plan_.style == ClientStyle::kLibrarySession && !answer.why.contains("session"));
  if (const Duration taken = env.clock.now() - begun;
      !done && repeatable && taken < timeout_ * plan_.timeout_factor / 4)
    report_violation_(fmt::format("the client library gives up {} after only {} ms: {}",
                                  recorder_.record(record).text(), taken / 1ms, answer.why));
  conclude(record, std::move(answer));
  if (!done) env.clock.sleep_for(env.scheduler, kPauseAfterLibraryFailure);
}

void KvLibraryClient::conclude(size_t record, client::Answer answer) {
  switch (answer.outcome) {
    case client::Outcome::kDone: {
      // With -OOM a node refuses the command before it enters a log. No other reply in this workload means that.
      const bool refused = answer.raw.starts_with("-OOM");
      return recorder_.finish(record, refused ? ClientOutcome::kFailed : ClientOutcome::kOk, std::move(answer.raw));
    }
    case client::Outcome::kNotDone:
      return recorder_.finish(record, ClientOutcome::kFailed, fmt::format("-{}\r\n", answer.why));
    case client::Outcome::kUnknown:
      return recorder_.finish(record, ClientOutcome::kUnknown, fmt::format("-{}\r\n", answer.why));
  }
}

void KvLibraryClient::sent(const client::Request& request, uint64_t stream, uint64_t nth) {
  if (request.tag == 0) return;
  const bool numbered = request.number != 0;
  recorder_.sent(request.tag - 1, stream, nth,
                 numbered ? SessionNumber{request.session->id().value, request.number} : SessionNumber{});
}

}  // namespace mneme::sim
