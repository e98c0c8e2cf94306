// Reads the text files that users write, as their editors and shells save them.
//
//   const std::string text = TRY(read_text(path, kMaxScenarioBytes));
//   for (const std::string_view line : lines_of(text)) ...
//
// The file may be a pipe or a device. All errors are kInvalid, with a sentence that names the file and the cause.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/base/limits.h"

namespace mneme::cmd {

// The limits of files, in bytes as they are saved.
inline constexpr size_t kMaxCredentialFileBytes = 1 * limits::kMiB;  // --secret-file and --password-file
inline constexpr size_t kMaxConfigBytes = 1 * limits::kMiB;
inline constexpr size_t kMaxScenarioBytes = 16 * limits::kMiB;  // may contain the files of stock programs
inline constexpr size_t kMaxCaseBytes = 64 * limits::kMiB;      // a plan may have a million operations

inline constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

// Returns the bytes of the file. Reads until the file ends, or until `is_enough` is true of the bytes so far.
Result<std::string> read_bytes(const std::string& path, size_t max_bytes,
                               const std::function<bool(std::string_view)>& is_enough = {});

// Returns the content of a file as UTF-8, without a byte order mark and with "\n" as the line break. Recognises UTF-16
// and UTF-32, and the line breaks CR LF and CR. All other bytes stay, because a secret may be binary.
std::string decode_text(std::string bytes);

// read_bytes(), then decode_text().
Result<std::string> read_text(const std::string& path, size_t max_bytes);

// The lines without their "\n". The last line needs no line break.
std::vector<std::string_view> lines_of(std::string_view text);

// The number of bytes at the start of `text` that are well-formed UTF-8.
size_t utf8_prefix_bytes(std::string_view text);
// True if `text` is UTF-8 without control characters other than tabs and line breaks.
bool is_plain_text(std::string_view text);

}  // namespace mneme::cmd
