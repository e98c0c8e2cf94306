// mneme cluster reshard: gives a running cluster another number of shards, or other placement rules.
#pragma once

#include "cmd/common/command_line.h"

namespace mneme::cmd {

void add_reshard(CLI::App& cluster, Run& run);

}  // namespace mneme::cmd
