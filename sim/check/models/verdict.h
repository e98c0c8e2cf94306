// The result of checking a ModelHistory.
#pragma once

#include <string>
#include <vector>

#include "sim/check/history.h"

namespace mneme::check {

// kOutOfBudget proves nothing. kNothingJudged: the history has no reply that could have been wrong.
enum class Validity : uint8_t { kValid, kViolation, kOutOfBudget, kNothingJudged };

// An operation that takes part in a violation.
struct Witness {
  OpId id = 0;
  std::string note = {};  // "lacks 7"; in a cycle: why the operation precedes the next one
  // In a cycle: the kind of edge to the next witness, or from the last to the first: "ww", "wr", "rw" or "rt".
  std::string dependency = {};
};

struct ModelVerdict {
  Validity validity = Validity::kValid;
  std::string anomaly = {};  // kViolation: "lost element", "G-single"
  // One sentence. With kValid, it says what could not be judged, and may be empty.
  std::string summary = {};
  std::vector<Witness> witnesses = {};  // in the order of their cycle, or else of their calls
  std::string key = {};                 // The key of the object that the verdict is about.
  uint64_t judged = 0;                  // kValid: the number of replies that could have been wrong
  uint64_t steps = 0;                   // The steps that the searches took.

  bool has_cycle() const { return !witnesses.empty() && !witnesses.front().dependency.empty(); }
};

}  // namespace mneme::check
