// mneme cluster recover: makes a new cluster of the data directories that are left of one without a majority.
#pragma once

#include "cmd/common/common.h"

namespace mneme::cmd {

void add_recover(CLI::App& cluster, Run& run);

}  // namespace mneme::cmd
