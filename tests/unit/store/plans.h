// Compares plans: faults are equal if they strike at the same time and read alike.
#pragma once

#include <fmt/format.h>

#include <string>
#include <vector>

#include "sim/store/plan/plan.h"

namespace mneme::sim {

inline std::vector<std::string> lines_of(const std::vector<FaultPtr>& faults) {
  std::vector<std::string> lines;
  for (const FaultPtr& fault : faults) lines.push_back(fmt::format("{} {} {}", fault->item, fault->at, fault->text()));
  return lines;
}

inline bool operator==(const Plan& a, const Plan& b) {
  return lines_of(a.faults) == lines_of(b.faults) && a.clients == b.clients && a.damageable == b.damageable;
}

}  // namespace mneme::sim
