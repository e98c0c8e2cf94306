// Turns the bytes of a history file into text, and states the limits of all readers of histories.
//
//   std::string storage;
//   const std::string_view text = TRY(text_of_history(bytes, storage));
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "core/base/error.h"
#include "core/base/units.h"
#include "core/base/utf8.h"

namespace mneme::check {

inline constexpr size_t kMaxHistoryBytes = 2048 * limits::kMiB;
// An entry is one EDN map, one JSON object, or one event of a log. The largest value of the store fits twice, in hex.
inline constexpr size_t kMaxEntryBytes = 64 * limits::kMiB;
inline constexpr size_t kMaxEntryElements = 1'000'000;  // numbers, strings, collections and so on, at any depth
inline constexpr size_t kMaxEntryNesting = 256;         // Applies to Jepsen's entries; jsonl is read without recursion.

// Fails with kInvalid if a file that begins with `head` is compressed or otherwise not text. The message names the kind
// of file.
Result<void> refuse_binary(std::string_view head);

// refuse_binary(), then text_of_file(). Errors are kInvalid and kTooLarge.
Result<std::string_view> text_of_history(std::string_view bytes, std::string& storage);

// Quotes input for an error message: at most 40 bytes, with escapes for control characters.
std::string in_quotes(std::string_view text);

// Lists choices for an error message, each preceded by `prefix`: "a, b or c".
std::string either_of(std::span<const std::string_view> words, std::string_view prefix = "");

// A kInvalid error with the message "line LINE: WHAT".
std::unexpected<Error> error_in_line(size_t line, std::string_view what);

// The kTooLarge errors for the limits above.
std::unexpected<Error> history_too_large();
std::unexpected<Error> entry_too_large();
std::unexpected<Error> entry_has_too_many_elements();
std::unexpected<Error> entry_too_deep();

}  // namespace mneme::check
