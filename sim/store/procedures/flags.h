// The flags of a node in a procedure.
#pragma once

#include <string_view>

#include "core/base/error.h"
#include "core/cluster/config.h"

namespace mneme::sim {

// `flags`: as in "--join n1,n2:7000 --rack a". kInvalid: one is unknown.
Result<node::Config> procedure_config(uint32_t machine, std::string_view flags);

}  // namespace mneme::sim
