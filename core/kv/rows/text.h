// Redis's rules for text in commands: argument lists and glob patterns.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/base/text.h"

namespace mneme::kv {

// The words of a command: its name, then its arguments. The caller owns the bytes.
using Args = std::span<const std::string_view>;

// Whether one of the words, in any case, is `wanted`, which is in lower case.
[[nodiscard]] bool has_word(Args words, std::string_view wanted);

// Bounds the steps with which one command matches any number of texts. Each text adds to the bound, so only a long
// pattern that backtracks reaches it. From then on nothing matches.
struct GlobBudget {
  static constexpr uint64_t kStepsPerByte = 256;
  uint64_t steps = 0;
  uint64_t most_steps = 16'000'000;

  bool is_spent() const { return steps > most_steps; }
};

// Matches Redis's glob patterns: * ? [abc] [^abc] [a-c], and \ before a literal character. Backtracks to the last star
// only, so the time is at most proportional to pattern length times text length.
[[nodiscard]] bool glob_matches(std::string_view pattern, std::string_view text, GlobBudget* budget = nullptr);

// Appends a client's word to an error text like Redis's "%.128s": up to the first NUL, at most `limit` bytes. Replaces
// line breaks, which would end the reply.
void append_shown(std::string& out, std::string_view word, size_t limit);

}  // namespace mneme::kv
