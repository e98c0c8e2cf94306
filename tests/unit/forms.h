// Chooses between the two forms of a unit test. script/test runs the quick form. The nightly run and the mutant tests
// set MNEME_TEST_FULL, and so get the full form, with more seeds and larger cases.
//
//   for (uint64_t seed = 1; seed <= quick_or_full(4, 20); ++seed) ...
//
// Both forms make the same assertions. A program that uses this header needs FULL in its mneme_unit_test().
#pragma once

#include <cstdint>
#include <cstdlib>

namespace mneme {

inline uint64_t quick_or_full(uint64_t quick, uint64_t full) {
  static const bool is_full = std::getenv("MNEME_TEST_FULL") != nullptr;
  return is_full ? full : quick;
}

}  // namespace mneme
