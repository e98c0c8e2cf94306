// Reads the steps of a list-append transaction from its operation.
#pragma once

#include <optional>
#include <vector>

#include "sim/check/models/history.h"

namespace mneme::check {

struct ListAccess {
  bool appends = false;
  Data key;
  Data data;  // the element that is appended, or the list that was read; a read means nothing unless the outcome is ok
};

// Returns nullopt if `op` is not a txn as built_in.h describes it, or if its result has other steps than its value. A
// transaction without reads needs no result.
std::optional<std::vector<ListAccess>> accesses_of(const ModelOperation& op);

}  // namespace mneme::check
