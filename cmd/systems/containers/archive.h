// Reads tar archives with libarchive: plain ones, and those that gzip or zstd has compressed.
//
// Errors are kInvalid, and do not name the archive.
#pragma once

#include <functional>
#include <string>

#include "core/base/error.h"

struct archive_entry;

namespace mneme::cmd {

// Returns the next chunk, which is valid until the next call. An empty chunk marks the end.
using ByteSource = std::function<Result<std::string_view>()>;
// Returns whether to go on to the next entry. `path` has no "./" or "/" at its beginning, and no "/" at its end.
using OnEntry = std::function<Result<bool>(const std::string& path, archive_entry* entry, const ByteSource& content)>;

Result<void> read_archive(const ByteSource& source, const OnEntry& on_entry);

// Calls `use` with the content of the file `path` in the archive or folder `holder`. Returns false if there is no such
// file.
Result<bool> read_member(const std::string& holder, const std::string& path,
                         const std::function<Result<void>(const ByteSource&)>& use);

}  // namespace mneme::cmd
