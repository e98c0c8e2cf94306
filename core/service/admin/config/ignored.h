// Parameters that tune parts of Valkey which Mneme does not have, such as its encodings. Set-up scripts and test suites
// change them, so CONFIG SET accepts each valid value and CONFIG GET shows it, but nothing else depends on them.
#pragma once

#include <vector>

#include "core/service/admin/config/options.h"

namespace mneme::node {

[[nodiscard]] std::vector<options::Setting> ignored_settings();

}  // namespace mneme::node
