// A violation that an oracle of a kv run has found.
#pragma once

#include <string>
#include <vector>

#include "core/base/ids.h"
#include "sim/store/model/history.h"

namespace mneme::sim {

struct Finding {
  std::string property;                   // short name of the violated property, such as "durability"
  std::string summary;                    // one sentence
  std::vector<OpRecord> operations = {};  // the ones involved
  std::string account = {};               // what the nodes were doing, a line each
  GroupId group = {};                     // in which the violation was found; 0: in none, or unknown
};

}  // namespace mneme::sim
