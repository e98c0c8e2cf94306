#include "sim/store/procedures/procedures.h"

#include "tests/test.h"

using namespace mneme::sim;

namespace {

std::string violation_in(const Procedure& procedure) {
  const auto finding = play_procedure(procedure, 1).finding;
  return finding ? finding->summary : "";
}

}  // namespace

TEST_CASE("the store passes every built-in procedure") {
  REQUIRE(built_in_procedures().size() > 20);
  for (const Procedure& procedure : built_in_procedures()) REQUIRE(violation_in(procedure).empty());
}

TEST_CASE("a procedure fails at a step whose claim is wrong") {
  for (const std::string step : {"ask 1 GET a -> '1'", "await 1 GET a -> '1'", "logs 1 no line", "omits 1 ...founded",
                                 "has 1 no file", "lacks 1 map", "start 1 --id 1 -> ...", "start 1 --id 2 -> busy...",
                                 "start 1 --no flag", "held 1", "serves 2", "dance 1"})
    REQUIRE(violation_in({"wrong", "start 1\nserves 1\n" + step}).contains("at `" + step + "`"));
}

TEST_CASE("a procedure fails if a node ends or loses keys") {
  REQUIRE(violation_in({"ends", "start 1 --listen n2\nsleep 100"}).contains("n1 has ended with invalid"));
  REQUIRE(
      violation_in({"loses", "start 1\nserves 1\nask 1 FLUSHALL -> +OK\nserves 1"}).contains("got :2 instead of :4"));
}

TEST_CASE("a dialogue keeps its connections over steps, and fails at a wrong reply or step") {
  auto ending_with = [](const std::string& last) {
    return violation_in({"one [dialogue]", "do start 1\ndo serves 1\nMULTI -> +OK\ndo serves 1\n" + last});
  };
  REQUIRE(ending_with("EXEC -> []").empty());
  REQUIRE(ending_with("EXEC -> nil").contains("got [] instead of nil"));
  REQUIRE(ending_with("do shows 1 mneme_keys 5").contains("shows no such metric"));
}

TEST_CASE("a seed repeats its procedures") {
  REQUIRE(play_procedures(1, 7).trace_hash == play_procedures(1, 7).trace_hash);
  REQUIRE(play_procedures(1, 7).trace_hash != play_procedures(1, 8).trace_hash);
}
