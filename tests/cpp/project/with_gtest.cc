// Includes glog, which also has a CHECK, before Mneme.
#include <glog/logging.h>
#include <gtest/gtest.h>

#include "one_server.h"

TEST(Bank, passes) { MNEME_EXPECT_SIMULATION(one_server(keeps_money), {"--seeds", "1..2", "--verify"}); }

TEST(Bank, fails) {
  MNEME_EXPECT_SIMULATION(one_server(keeps_money), {"--seed", "1"});
  MNEME_EXPECT_SIMULATION(one_server(loses_money));
}

TEST(Bank, asserts) {
  const auto work = [](mneme::sim::Builder& b) { EXPECT_EQ(b.faults_end(), -12345); };
  MNEME_EXPECT_SIMULATION(one_server(work));
}

TEST(Bank, logs) {
  const auto work = [](mneme::sim::Builder& b) { CHECK(b.faults_end() < 0) << "words for glog"; };
  MNEME_EXPECT_SIMULATION(one_server(work));
}
