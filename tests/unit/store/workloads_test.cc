// The oracles of the workloads reject wrong histories, and accept what unknown outcomes explain.
#include "sim/store/clients/workloads/job_ledger.h"
#include "sim/store/clients/workloads/message_ledger.h"
#include "sim/store/faults/swarm.h"
#include "sim/store/model/model.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;
using enum ClientOutcome;

namespace {

std::string violation(const Result<void>& result) { return result ? "" : result.error().message; }

// Has the acknowledged jobs a and b.
JobLedger two_jobs() {
  JobLedger ledger;
  for (const char* job : {"a", "b"}) REQUIRE(ledger.submitted(job, kOk).has_value());
  return ledger;
}

// Connection 1 has published a and then b, and connection 2 has published c in a transaction.
MessageLedger three_messages() {
  MessageLedger ledger;
  ledger.publishing("a", 1, false);
  ledger.publishing("b", 1, false);
  ledger.publishing("c", 2, true);
  return ledger;
}

}  // namespace

TEST_CASE("a job that is delivered, removed or stored twice is found", "[workloads]") {
  JobLedger ledger = two_jobs();
  CHECK(violation(ledger.delivered("a")).empty());
  CHECK(violation(ledger.delivered("a")) == "job a was delivered twice");
  CHECK(violation(ledger.removed("a")).empty());
  CHECK(violation(ledger.removed("a")) == "job a was removed twice");
  CHECK(violation(ledger.check_stored({"b"})).empty());
  CHECK(violation(ledger.check_stored({"a", "b"})) == "job a was removed, and is still stored");
  CHECK(violation(ledger.check_stored({"b", "b"})) == "job b is stored twice");
}

TEST_CASE("only a removal with an unknown outcome excuses a lost job, and only one", "[workloads]") {
  for (const char* named : {JobLedger::kAnyJob, "a"})
    for (const ClientOutcome outcome : {kOk, kFailed, kUnknown}) {
      JobLedger ledger = two_jobs();
      ledger.begin_removal(named);
      CHECK(ledger.check_stored({"b"}).has_value());  // the client may be killed here
      ledger.end_removal(named, outcome);
      CHECK(ledger.check_stored({"a", "b"}).has_value());
      CHECK(ledger.check_stored({"b"}).has_value() == (outcome == kUnknown));
      CHECK(violation(ledger.check_stored({})).starts_with("jobs are lost"));
    }
}

TEST_CASE("a job with an unknown outcome may exist or not, and a refused one may not", "[workloads]") {
  JobLedger ledger;
  CHECK(violation(ledger.delivered("a")) == "job a was never submitted");
  REQUIRE(ledger.submitted("a", ClientOutcome::kOpen).has_value());
  CHECK(ledger.check_stored({}).has_value());
  CHECK(ledger.check_stored({"a"}).has_value());
  CHECK(ledger.delivered("a").has_value());
  CHECK(violation(ledger.check_stored({})).starts_with("jobs are lost"));
  CHECK(violation(ledger.submitted("a", kFailed)) == "job a was refused, and yet stored");
}

TEST_CASE("a message that arrives twice, or after a later one of its publisher, is found", "[workloads]") {
  MessageLedger ledger = three_messages();
  CHECK(ledger.received(7, "c").has_value());
  CHECK(ledger.received(7, "b").has_value());
  CHECK(ledger.received(8, "a").has_value());
  CHECK(violation(ledger.received(7, "c")).ends_with("c twice"));
  CHECK(violation(ledger.received(7, "a")).contains("a after b"));
}

TEST_CASE("a message that a subscriber misses is found", "[workloads]") {
  MessageLedger ledger;
  ledger.publishing("before", 1, false, "news");
  ledger.subscribed(7, "news");
  for (const char* message : {"a", "b"}) ledger.publishing(message, 1, false, "news");
  ledger.publishing("unit", 2, true, "news");
  for (const char* message : {"before", "a", "b"}) ledger.acknowledged(message);
  CHECK(ledger.in_doubt(7) == std::vector<std::string>{"unit"});
  ledger.committed("unit");
  CHECK(ledger.pending(7) == std::vector<std::string>{"a", "b", "unit"});
  CHECK(violation(ledger.received(7, "b")).contains("b without a"));
}

TEST_CASE("a message whose publication was not executed is found", "[workloads]") {
  MessageLedger ledger = three_messages();
  CHECK_FALSE(ledger.received(7, "never published").has_value());
  CHECK(ledger.refused("a").has_value());
  CHECK_FALSE(ledger.received(7, "a").has_value());
  CHECK(ledger.received(7, "b").has_value());
  CHECK_FALSE(ledger.refused("b").has_value());

  CHECK(ledger.check_committed({}).has_value());
  CHECK(ledger.received(7, "c").has_value());
  CHECK(ledger.check_committed({"c"}).has_value());
  CHECK_FALSE(ledger.check_committed({}).has_value());
}

TEST_CASE("the model tells which commands break a WATCH, end a wait, or are undone", "[workloads]") {
  types::Model model;
  const types::Words pop{"BLPOP", "l", "0"};
  const auto has_changed = [&] {
    return std::ranges::count(model.take_effects().all, 0, &types::Effect::database) > 0;
  };
  model.execute({"EVAL", types::kRunCommandsLua, "1", "l", "greedy", "3", "RPUSH", "l", "a"});
  model.execute({"EVAL", types::kRunCommandsLua, "1", "l", "fails", "2", "SELECT", "5", "3", "RPUSH", "l", "a"});
  CHECK((model.would_block(pop) && !has_changed()));
  model.execute({"EVAL", types::kRunCommandsLua, "1", "l", "returns", "2", "SELECT", "5", "3", "MOVE", "l", "0"});
  CHECK_FALSE(model.would_block(pop));
  model.execute(pop);
  CHECK((model.would_block(pop) && has_changed()));
}

TEST_CASE("the model knows the distance between opposite places of the Earth", "[workloads]") {
  using Kind = protocol::Reply::Kind;
  types::Model model;
  model.execute({"GEOADD", "places", "-1.9", "1.3", "far"});
  const types::Words search{"GEOSEARCH", "places", "FROMLONLAT", "178.1", "-1.3", "BYRADIUS", "415", "km"};
  CHECK(model.check(search, {.kind = Kind::kArray}).has_value());
  model.execute({"GEOADD", "places", "178.1", "-1.3", "near"});
  const auto allows = [&](const char* distance) {
    return model.check({"GEODIST", "places", "near", "far", "km"}, {.kind = Kind::kBulk, .text = distance}).has_value();
  };
  CHECK((allows("20020.7338") && allows("20020.7340") && !allows("20020.7330")));
}

TEST_CASE("the seeds that tests/sim/same_everywhere.py compares between compilers run scripts", "[workloads]") {
  size_t operations = 0;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    const Plan plan = make_plan(Fate(seed), KvOptions().expand(Fate(seed)).value(), {}).value();
    for (const PlannedClient& client : plan.clients)
      if (std::ranges::count(client.features, ClientStyle::kBank) > 0)
        operations += client.operations.size() / client.features.size();
  }
  CHECK(operations >= 20);
}
