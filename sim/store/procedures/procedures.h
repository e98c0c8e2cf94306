// Procedures of operators, with their mistakes, each played on a small cluster of its own.
//
// The cluster of a run has right flags and must survive its faults. So its nodes never have different secrets, meet
// another cluster or exchange their addresses. A procedure does such things step by step, and states what must follow.
// The seed decides latencies, timers and what a crash leaves on a disk. README.md specifies the steps.
//
// Each procedure has a World of its own, so call these functions outside any fiber.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "sim/store/model/finding.h"

namespace mneme::sim {

struct Procedure {
  std::string_view heading;
  std::string_view steps;  // one in each line
};

struct ProcedureOutcome {
  std::optional<Finding> finding;  // its account has the last steps and log lines
  uint64_t trace_hash = 0;
};

std::span<const Procedure> built_in_procedures();

ProcedureOutcome play_procedure(const Procedure& procedure, uint64_t seed);
// Plays `count` different built-in procedures and as many dialogues, or all, up to the first finding. The seed chooses
// them.
ProcedureOutcome play_procedures(size_t count, uint64_t seed);

}  // namespace mneme::sim
