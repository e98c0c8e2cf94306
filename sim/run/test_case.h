// Simulates a system as part of a test of Catch2 or GoogleTest. The test fails unless all seeds pass.
//
//   TEST_CASE("the bank keeps its money") {
//     MNEME_CHECK_SIMULATION(sim::system<Bank>("bank"), {"--seeds", "1..50"});     // Catch2
//   }
//   TEST(Bank, KeepsItsMoney) { MNEME_EXPECT_SIMULATION(sim::system<Bank>("bank")); }   // GoogleTest
//
// The list has arguments of the command `sim`. A failure prints a command that replays it:
//
//   MNEME_TEST_CASE=gtest:bank:Bank.KeepsItsMoney build/tests replay cases/bank-7.case
//
// With this variable, the test program runs only that test, up to its simulation, and then acts as sim::main() does
// for that system. The macros start the program in the same way, so the code of the test before them runs twice.
//
// This header includes neither framework, and may come before or after theirs.
#pragma once

#include <cstdint>
#include <iostream>
#include <string>
#include <vector>

#include "sim/run/system.h"

namespace mneme::sim {

struct RunningTest {
  std::string framework;  // "catch2" or "gtest"
  std::string name;
  int64_t began = 0;  // Distinguishes the repetitions of a test.
};

struct TestReport {
  bool passed = false;
  std::string text;  // all that `sim` has printed
};

// Implements the macros below.
TestReport simulate_in_test(const RunningTest& test, SystemKind system, const std::vector<std::string>& arguments = {});

}  // namespace mneme::sim

// The report goes to std::cerr, because Catch2 would break the replay command into lines.
#define MNEME_CHECK_SIMULATION(...)                                                                                \
  do {                                                                                                             \
    const auto mneme_report =                                                                                      \
        ::mneme::sim::simulate_in_test({"catch2", ::Catch::getResultCapture().getCurrentTestName()}, __VA_ARGS__); \
    if (!mneme_report.passed) std::cerr << mneme_report.text;                                                      \
    const bool simulation_failed = !mneme_report.passed;                                                           \
    CHECK_FALSE(simulation_failed);                                                                                \
  } while (false)

#define MNEME_EXPECT_SIMULATION(...)                                                                                \
  do {                                                                                                              \
    const auto& mneme_test = *::testing::UnitTest::GetInstance()->current_test_info();                              \
    const auto mneme_name = std::string(mneme_test.test_suite_name()) + "." + mneme_test.name();                    \
    const auto mneme_report =                                                                                       \
        ::mneme::sim::simulate_in_test({"gtest", mneme_name, mneme_test.result()->start_timestamp()}, __VA_ARGS__); \
    if (!mneme_report.passed) ADD_FAILURE() << mneme_report.text;                                                   \
  } while (false)
