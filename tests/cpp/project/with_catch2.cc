// Includes Catch2 before Mneme.
#include "catch2.h"
#include "one_server.h"

TEST_CASE("passes") { MNEME_CHECK_SIMULATION(one_server(keeps_money), {"--seeds", "1..2", "--verify"}); }

TEST_CASE("fails: the bank's [second] \"run\", $HOME") {
  MNEME_CHECK_SIMULATION(one_server(keeps_money), {"--seed", "1"});
  MNEME_CHECK_SIMULATION(one_server(loses_money));
}

TEST_CASE("asserts") {
  const auto work = [](mneme::sim::Builder& b) { CHECK(b.faults_end() == -12345); };
  MNEME_CHECK_SIMULATION(one_server(work));
}

TEST_CASE("macros, Catch2 first") { CHECK(1 + 1 == 3); }
