// Imports or compares RDB files and append-only files (source_files.h). All functions that return a Result suspend.
#pragma once

#include "cmd/store/import/job.h"

namespace mneme::cmd::importing {

// Opens the target, unless it is a dry run. Files that can be read twice are checked before that. An error says what
// has been written.
Result<void> import_files(const Job& job, const std::vector<std::string>& paths);
// Compares the cluster with one RDB file.
Result<void> compare_file(const Job& job, const std::vector<std::string>& paths);

}  // namespace mneme::cmd::importing
