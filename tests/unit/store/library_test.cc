// The client library at the limits of sessions, and with commands and users that are refused.
#include <fmt/format.h>

#include <set>

#include "core/client/client.h"
#include "core/node/node.h"
#include "sim/store/plan/limits.h"
#include "tests/test.h"
#include "tests/unit/store/process.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// `text` is a part of the reply, or of the reason why there is none.
Result<void> expect_answer(client::Client& client, const std::vector<std::string_view>& command,
                           client::Outcome outcome, std::string_view text) {
  const client::Answer answer = client.call(command);
  const std::string& got = answer.outcome == client::Outcome::kDone ? answer.raw : answer.why;
  if (answer.outcome == outcome && got.contains(text) && answer.is_error() == text.starts_with('-')) return {};
  return fail(ErrorCode::kCorrupt, fmt::format("the client library answers '{:.20}' with {:.100} instead of {}",
                                               fmt::join(command, " "), got.substr(0, got.find('\r')), text));
}

Result<void> check_refusals(client::Client& client) {
  using enum client::Outcome;
  TRY(expect_answer(client, {}, kNotDone, "needs a name"));
  TRY(expect_answer(client, {"Multi"}, kNotDone, "shares its connections"));
  TRY(expect_answer(client, {"client", "reply", "off"}, kNotDone, "shares its connections"));
  TRY(expect_answer(client, {"client", "getname"}, kDone, "$-1"));
  TRY(expect_answer(client, {"nonsense"}, kDone, "-ERR unknown command"));
  std::vector<std::string_view> many(limits::kMaxCommandArgs, "");
  many[0] = "ECHO";
  TRY(expect_answer(client, many, kDone, "-ERR wrong number of arguments"));
  many.resize(limits::kMaxLargeCommandArgs + 1);
  TRY(expect_answer(client, many, kNotDone, ""));
  const std::string part(64 * limits::kKiB, 'x');
  const std::vector<std::string_view> too_long(limits::kMaxLargeCommandBytes / part.size() + 1, part);
  return expect_answer(client, too_long, kNotDone, "bytes; the limit is");
}

// Sends more writes at once than a session keeps replies. Each returns the value before it, so they form one chain.
Result<void> check_full_session(Env& env, client::Client& client) {
  const size_t writes = 3 * env.tuning.session_replies;
  std::set<std::string> replies;
  TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    for (size_t nth = 0; nth < writes; ++nth)
      scope.spawn("caller", [&, nth] {
        const client::Answer answer = client.call({"GETSET", "chain", std::to_string(nth)});
        if (answer.raw.starts_with('$')) replies.insert(answer.raw);
      });
  }));
  if (replies.size() == writes) return {};
  return fail(
      ErrorCode::kCorrupt,
      fmt::format("{} writes of the client library in one session get {} different replies", writes, replies.size()));
}

Result<void> check_idle_session(Env& env, client::Client& client) {
  TRY(expect_answer(client, {"INCR", "count"}, client::Outcome::kDone, ":1"));
  const uint64_t sessions = client.counters().sessions;
  env.clock.sleep_for(env.scheduler, env.tuning.session_idle + 1s);
  TRY(expect_answer(client, {"INCR", "count"}, client::Outcome::kDone, ":2"));
  if (client.counters().sessions > sessions) return {};
  return fail(ErrorCode::kCorrupt, "a session of the client library outlives the limit of idle time");
}

Result<void> check_users(Env& env, client::Client& admin, const env::Address& node) {
  using enum client::Outcome;
  TRY(expect_answer(admin, {"ACL", "SETUSER", "reader", "on", ">right", "~*", "+@read"}, kDone, "+OK"));
  auto as = [&](const char* user, const char* password, const std::vector<std::string_view>& command,
                client::Outcome outcome, std::string_view text) {
    return client::with_client(env, {.seeds = {node}, .timeout = 3s, .password = password, .user = user},
                               [&](client::Client& client) { return expect_answer(client, command, outcome, text); });
  };
  TRY(as("reader", "right", {"EXISTS", "count"}, kDone, ":1"));
  TRY(as("reader", "right", {"DEL", "count"}, kDone, "-NOPERM"));
  TRY(as("reader", "wrong", {"EXISTS", "count"}, kNotDone, ""));  // the last attempt may end with the deadline
  TRY(expect_answer(admin, {"ACL", "SETUSER", "reader", "nopass"}, kDone, "+OK"));
  TRY(as("reader", "", {"DEL", "count"}, kDone, "-NOPERM"));
  TRY(expect_answer(admin, {"ACL", "SETUSER", "default", "resetpass", ">own"}, kDone, "+OK"));
  TRY(as("", "own", {"EXISTS", "count"}, kDone, ":1"));
  return as("", "", {"EXISTS", "count"}, kDone, "-NOAUTH");
}

}  // namespace

TEST_CASE("the client library keeps to the limits of commands and sessions, and logs in") {
  const node::Config config{.listen = {"host", 6399}, .segment_bytes = 64 * limits::kKiB};
  auto program = [&](Env& env) {
    client::Client client(env, {.seeds = {config.listen}, .sessions = true, .max_bytes = 100});
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope.spawn_daemon("node", [&] { return node::run_node(env, config); });
      env.clock.sleep_for(env.scheduler, 3s);
      client.start(scope);
      TRY(check_refusals(client));
      TRY(check_full_session(env, client));
      TRY(check_idle_session(env, client));
      return check_users(env, client, config.listen);
    });
  };
  Tuning tuning = with_reply_limits({});
  tuning.command_bytes = kRealTuning.command_bytes;
  CHECK(error_of_process(tuning, program) == "");
}
