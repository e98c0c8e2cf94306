// Reads the parts of a scenario file that describe stock programs (docs/reference/SCENARIOS.md).
#pragma once

#include "cmd/sim/harness.h"

namespace mneme::cmd {

// Implements Harness::load_guests.
Result<GuestScenario> load_guest_scenario(const std::string& where, std::string_view toml);
// Implements Harness::load_compose.
Result<GuestScenario> load_compose_scenario(const std::string& path);

}  // namespace mneme::cmd
