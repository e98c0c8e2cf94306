// mneme cluster recover: makes a new cluster from the surviving data directories of one that has lost its majority.
#pragma once

#include "cmd/common/command_line.h"

namespace mneme::cmd {

void add_recover(CLI::App& cluster, Run& run);

}  // namespace mneme::cmd
