// What regular expressions (pattern.h) know about characters. It decides what log entries do, so it comes from no
// library, and a change needs a new cluster version.
//
// It covers the usual letters of the Latin, Greek, Cyrillic, Hebrew, Arabic, Devanagari, Thai, Chinese, Japanese and
// Korean scripts, and common signs and emoji. For those it agrees with Unicode; about the others it says kUnknown.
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
[[nodiscard]] bool is_white_space(char32_t character);  // known for all characters

// Whether folded() is right for each character of the range, and for all that differ from one only in case.
[[nodiscard]] bool has_known_case(CharacterRange range);
// The same character for all that differ only in case.
[[nodiscard]] char32_t folded(char32_t character);
// Appends ranges that have folded() of each character of `range` that it changes.
void append_folded(CharacterRange range, std::vector<CharacterRange>& ranges);

// Removes the first character of UTF-8. `text` is not empty. Malformed bytes give some character.
char32_t take_character(std::string_view& text);

}  // namespace mneme::kv::json
