// Defines the sub-commands of `mneme` that belong to the store.
#pragma once

#include "cmd/common/command_line.h"

namespace mneme::cmd {

void add_node(CLI::App& app, Run& run);
void add_client(CLI::App& app, Run& run);
void add_cluster(CLI::App& app, Run& run);
void add_inspect(CLI::App& app, Run& run);
void add_verify(CLI::App& app, Run& run);
void add_backup_and_restore(CLI::App& app, Run& run);
void add_import(CLI::App& app, Run& run);
void add_export(CLI::App& app, Run& run);
void add_bench(CLI::App& app, Run& run);

}  // namespace mneme::cmd
