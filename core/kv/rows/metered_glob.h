// Matches glob patterns as a part of a unit. A text may be as long as any argument, so one match can take seconds.
#pragma once

#include "core/kv/rows/text.h"

namespace mneme::kv {

class Meter;

inline constexpr uint64_t kWorkOfGlobStep = 4;

// Like glob_matches(), but charges the meter for its steps on the way. So it may pause, and throws as Meter::check()
// does.
[[nodiscard]] bool metered_glob_matches(std::string_view pattern, std::string_view text, GlobBudget& budget,
                                        Meter& meter);

}  // namespace mneme::kv
