// Character properties for regular expressions (pattern.h). They decide what log entries do, so they come from no
// library, and a change needs a new cluster version.
//
// The tables cover the usual letters of the Latin, Greek, Cyrillic, Hebrew, Arabic, Devanagari, Thai, Chinese, Japanese
// and Korean scripts, and common signs and emoji. For those they agree with Unicode; all others are kUnknown.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace mneme::kv::json {

inline constexpr char32_t kLastCharacter = 0x10ffff;

struct CharacterRange {
  char32_t first = 0;
  char32_t last = 0;
};

// \d matches kDigit, and \w also kLetter, which includes marks and '_'.
enum class CharacterKind : uint8_t { kSign, kDigit, kLetter, kUnknown };
[[nodiscard]] CharacterKind kind_of(char32_t character);
[[nodiscard]] bool is_white_space(char32_t character);  // Correct for all of Unicode.

// Whether folded() is right for each character of the range, and for all that differ from one only in case.
[[nodiscard]] bool has_known_case(CharacterRange range);
// Case folding: returns the same character for all characters that differ only in case.
[[nodiscard]] char32_t folded(char32_t character);
// Appends ranges that contain folded(c) for each character c of `range` that folded() changes.
void append_folded(CharacterRange range, std::vector<CharacterRange>& ranges);

// Removes and returns the first UTF-8 character. `text` must not be empty. Malformed bytes give an arbitrary character.
char32_t take_character(std::string_view& text);

}  // namespace mneme::kv::json
