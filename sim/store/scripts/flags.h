// The flags of a node in a script.
#pragma once

#include <string_view>

#include "core/base/error.h"
#include "core/cluster/config.h"

namespace mneme::sim {

// `flags`: as in "--join n1,n2:7000 --rack a". kInvalid: one is unknown.
Result<node::Config> script_config(uint32_t machine, std::string_view flags);

// `limits`: as in "reply_bytes=100 packed_fields"; one without a value gets its real value. kInvalid: one is unknown.
Result<void> set_limits(Tuning& tuning, std::string_view limits);

}  // namespace mneme::sim
