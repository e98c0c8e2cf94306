// Reads the text files that users write, as their editors and shells save them.
//
//   const std::string text = TRY(read_text(path, kMaxScenarioBytes));
//   for (const std::string_view line : lines_of(text)) ...
//
// The file may be a pipe or a device. All errors are kInvalid, with a message that names the file and the cause.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/base/units.h"
#include "core/base/utf8.h"

namespace mneme::cmd {

// The limits of files, in bytes as they are saved.
inline constexpr size_t kMaxCredentialFileBytes = 1 * limits::kMiB;  // --secret-file and --password-file
inline constexpr size_t kMaxConfigBytes = 1 * limits::kMiB;
inline constexpr size_t kMaxScenarioBytes = 16 * limits::kMiB;  // may contain the files of stock programs
inline constexpr size_t kMaxCaseBytes = 64 * limits::kMiB;      // a plan may have a million operations

// Returns the bytes of the file. Reads until the file ends, or until `is_enough` is true of the bytes so far.
Result<std::string> read_bytes(const std::string& path, size_t max_bytes,
                               const std::function<bool(std::string_view)>& is_enough = {});

// Reads the file, applies text_of_file(), and makes every line break "\n".
Result<std::string> read_text(const std::string& path, size_t max_bytes);

// The lines without their line breaks. The last line needs no line break.
std::vector<std::string_view> lines_of(std::string_view text);

}  // namespace mneme::cmd
