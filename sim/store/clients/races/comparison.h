// Executes a unit of a history on the reference, and compares the replies.
//
// Most replies must be equal; grammar/variations.h names the others. Where chance has changed the store, the reference
// follows the store's reply: SPOP becomes SREM of those members, and XADD gets that id.
#pragma once

#include "sim/store/clients/races/reference.h"

namespace mneme::sim::races {

struct Difference {
  size_t command = 0;  // Its position in the unit.
  protocol::Reply expected;
};

// Stops at the first reply that differs. A unit without an outcome is only executed.
std::optional<Difference> replay(const Unit& unit, Reference& reference);

// Whether the reference needs the unit's replies in order to change its keys as the store did.
[[nodiscard]] bool depends_on_chance(const Unit& unit);

}  // namespace mneme::sim::races
