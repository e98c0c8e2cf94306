// The option --founders of `mneme node`; core/node/discovery.h describes its effect.
#pragma once

#include "cmd/store/node_flags.h"

namespace mneme::cmd {

// Sets Config::founders; call it after Config::join is set. Fails with kInvalid if the list is malformed, or
// contradicts another flag.
Result<void> take_founders(const node::NodeFlags& flags, node::Config& config);

}  // namespace mneme::cmd
