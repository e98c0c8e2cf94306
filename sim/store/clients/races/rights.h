// Judges a race in which a user loses the right to write.
//
// A node checks a command before it executes it, so the revocation has no place in the order of the units (order.h).
// But nothing may be denied before the revocation is sent, and no write may pass that is sent after its reply.
#pragma once

#include "sim/store/clients/races/history.h"
#include "sim/store/model/finding.h"

namespace mneme::sim::races {

// Without `has_one_node`, only denials are judged, because a node that is cut off keeps the old rights.
[[nodiscard]] Violation judge_rights(const History& history, std::string_view user, bool has_one_node);

}  // namespace mneme::sim::races
