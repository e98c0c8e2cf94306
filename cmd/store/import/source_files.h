// Finds and opens the files of an import: an RDB file, an append-only file, or the folder or manifest of several.
// Each may be gzipped, and "-" is standard input.
#pragma once

#include <string>
#include <vector>

#include "core/backup/rdb/byte_stream.h"

namespace mneme::cmd::importing {

// Whether the argument of `mneme import` means files, and no server.
[[nodiscard]] bool names_files(const std::string& argument);

// Returns the paths in the order in which the files were written. Fails with kInvalid.
Result<std::vector<std::string>> find_source_files(const std::string& argument);
[[nodiscard]] bool can_be_read_twice(const std::string& path);

// Reading blocks the thread. Adds the path and the offset to errors about the content. `activity` labels the progress
// line; if it is empty, none is shown.
Result<void> with_source_file(const std::string& path, std::string_view activity,
                              const std::function<Result<void>(backup::rdb::ByteStream&)>& read);

}  // namespace mneme::cmd::importing
