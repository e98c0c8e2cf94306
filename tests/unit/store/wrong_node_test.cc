// The checks that workloads make themselves, against a simulated node that gives one fixed reply to each command.
#include <fmt/format.h>

#include "core/client/client.h"
#include "core/fiber/scope.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/faults/swarm.h"
#include "sim/store/oracles/oracle.h"
#include "sim/world/machine.h"
#include "sim/world/world.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

using Replies = std::map<std::string, std::string>;  // Indexed by the name of the command; other commands get +OK.
using Operation = std::function<Result<void>(ClientStep&, Caller&)>;

constexpr uint32_t kMachines[] = {1};
constexpr const char* kEmptyBank = "*3\r\n$-1\r\n$-1\r\n$-1\r\n";

void answer(env::Stream& stream, const Replies& replies) {
  std::string nulls;  // one for each command since MULTI; the reply of EXEC unless `replies` has one
  for (std::string buffer; env::read_more(stream, buffer).value_or(0) > 0;)
    while (const auto length = protocol::reply_length(buffer)) {  // a request has the form of a reply
      const std::string name = protocol::parse_reply(buffer.substr(0, *length))->elements[0].text;
      buffer.erase(0, *length);
      const std::string usual = name == "EXEC" ? fmt::format("*{}\r\n{}", nulls.size() / 5, nulls) : "+OK\r\n";
      if (!stream.write(as_bytes(replies.contains(name) ? replies.at(name) : usual))) return;
      nulls += "$-1\r\n";
      if (name == "MULTI") nulls.clear();
    }
}

// The first error of some hundred steps, which is enough for the rare draws.
std::string first_error(const Replies& replies, const Operation& operation) {
  KvOptions options;
  REQUIRE(options.set("nodes", "1").has_value());
  const KvOracle oracle({}, 1);
  const KvNodes nodes(options.expand(Fate(1)).value(), oracle);
  World world(1, {}, nullptr);
  auto node_and_client = [&](Env& env) {
    const auto listener = env.network.listen(nodes.address(1)).value();
    client::Client library(env, {.seeds = {nodes.address(1)}});
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope.spawn_daemon("node", [&] {
        while (auto accepted = listener->accept())
          scope.spawn_daemon("connection", [&, stream = std::move(*accepted)] { answer(*stream, replies); });
      });
      library.start(scope);
      for (uint32_t nth = 0; nth < 300; ++nth) {
        ClientStep step{env, world, nodes, 10s, 1, nth, nth, 0, &library};
        Caller caller = TRY(step.connect(1));
        TRY(operation(step, caller));
      }
      return {};
    });
  };
  Result<void> result;
  world.run([&] {
    (void)fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      world.add_machine("n1", {}).boot(scope, node_and_client, [&](Result<void> ended) { result = std::move(ended); });
    });
  });
  return result ? "" : result.error().message;
}

}  // namespace

TEST_CASE("a wrong total, an ignored WATCH, a forgotten script and a greedy one are found", "[workloads]") {
  const auto bank = make_bank(/*may_cross=*/false);
  const Operation act = std::bind_front(&Workload::act, bank.get());
  const Operation attend = std::bind_front(&Workload::attend, bank.get());
  CHECK(first_error({{"MGET", kEmptyBank}, {"EXEC", "*-1\r\n"}}, attend).empty());
  CHECK(first_error({{"MGET", "*3\r\n$1\r\n7\r\n$-1\r\n$-1\r\n"}}, attend).contains("a total of 7"));

  Replies replies{{"MGET", kEmptyBank}, {"EVAL_RO", kEmptyBank}, {"EXEC", "*2\r\n:0\r\n+OK\r\n"}};
  CHECK(first_error(replies, attend).contains("ignores a write"));
  replies.erase("EXEC");
  CHECK(first_error(replies, act).contains("without an error"));
  replies["EVALSHA"] = "-NOSCRIPT No matching script.\r\n";
  CHECK(first_error(replies, act).contains("no fault explains EVALSHA"));
}

TEST_CASE("a worker that stays blocked beside a job is found", "[workloads]") {
  const auto queue = make_work_queue(/*may_cross=*/false);
  auto release_with = [&](char flag) {
    const std::string client = fmt::format("id=1 name={{jobs}} flags={}\n", flag);
    return first_error(
        {{"CLIENT", fmt::format("${}\r\n{}\r\n", client.size(), client)}, {"LRANGE", "*1\r\n$1\r\na\r\n"}},
        [&](ClientStep& step, Caller&) { return queue->release(step, kMachines); });
  };
  CHECK(release_with('N').empty());
  CHECK(release_with('b') == "1 workers stay blocked on {jobs}, which has 1 jobs");
}

TEST_CASE("a message that does not arrive in a cluster at rest is found", "[workloads]") {
  auto audit = [](ClientStep& step, Caller&) { return make_subscribers()->audit(step, kMachines); };
  const Replies counted{{"PUBSUB", "*2\r\n+news\r\n:1\r\n"}, {"PUBLISH", ":1\r\n"}, {"SPUBLISH", ":1\r\n"}};
  CHECK(first_error(counted, audit).starts_with("a subscriber at n1 waits for message"));
}

TEST_CASE("a key that FLUSHDB leaves is found", "[workloads]") {
  ClientHistory history;
  const auto collections = make_collections(history);
  const Operation act = std::bind_front(&Workload::act, collections.get());
  CHECK(first_error({{"EXISTS", ":0\r\n"}}, act).empty());
  CHECK(first_error({{"EXISTS", ":1\r\n"}}, act).starts_with("FLUSHDB has left"));
}
