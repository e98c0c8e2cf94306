// Cuts text into words as RediSearch does: at blanks, tabs and ASCII punctuation other than '_', unless a backslash
// precedes them. Control characters are dropped, so a line break joins two words. Words are in lower case.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "core/kv/commands/indexes/schema.h"

struct sb_stemmer;

namespace mneme::search {

// These three are about ASCII, as in the C locale.
[[nodiscard]] bool is_punctuation(char c);
[[nodiscard]] constexpr bool is_space(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }
[[nodiscard]] constexpr bool is_control(char c) { return static_cast<uint8_t>(c) < ' ' || c == '\x7f'; }
[[nodiscard]] bool separates_words(char c);

[[nodiscard]] std::string_view without_spaces(std::string_view text);  // Trims both ends.
// Texts and tags end at their first zero byte.
[[nodiscard]] constexpr std::string_view before_null(std::string_view text) { return text.substr(0, text.find('\0')); }
// Follows Unicode. Bytes that are not UTF-8 stay as they are.
[[nodiscard]] std::string in_lower_case(std::string_view text);
// Visits the words until the visitor returns false.
void for_each_word(std::string_view text, const std::function<bool(std::string word)>& visitor);

// How often one word counts in a score, if its attribute has this WEIGHT; and how often its stem counts.
[[nodiscard]] uint32_t frequency_of(double weight);
[[nodiscard]] uint32_t stem_frequency_of(double weight);

class Language {
 public:
  explicit Language(const kv::indexes::Schema& schema);

  bool is_stop_word(std::string_view word) const { return stop_words_.contains(word); }
  std::string stem_of(std::string_view word) const;

 private:
  std::set<std::string, std::less<>> stop_words_;
  std::unique_ptr<sb_stemmer, void (*)(sb_stemmer*)> stemmer_;
};

}  // namespace mneme::search
