// refute() proves in about linear time that one key's history is not linearizable, if a single reply shows it.
//
// The time does not depend on how many operations are open at once, so the checker tries this before a search.
// refute.cc has the rules. Finding nothing proves nothing.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/check/prepare.h"

namespace mneme::check {

struct Refutation {
  OpId failing = 0;  // the operation whose reply is impossible
  // The operations that prove the violation, including `failing`, in the order of their calls. These are indices into
  // KeyView::operations.
  std::vector<OpId> ids;
  std::string reason;  // for people: "no operation writes 7"
};

// Returns the refutation with the earliest return. Finds nothing if the key has several initial values.
std::optional<Refutation> refute(const KeyView& key);

}  // namespace mneme::check
