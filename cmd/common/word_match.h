// Finds a word in a text, or the nearest one in a list.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace mneme::cmd {

// True if `text` has `word`, not as a part of a longer word: "GET k1" names k1, "GET k12" does not.
bool names(std::string_view text, std::string_view word);

// suggestion() for a word of any length. Its cost grows with the word, and no long word is near a known one.
std::string nearest_of(std::string_view word, std::span<const std::string_view> known);

}  // namespace mneme::cmd
