#include "cmd/common/word_match.h"

#include <cctype>

#include "core/base/text.h"

namespace mneme::cmd {

bool names(std::string_view text, std::string_view word) {
  auto is_part = [&](size_t at) { return at < text.size() && std::isalnum(static_cast<unsigned char>(text[at])) != 0; };
  for (size_t at = text.find(word); at != text.npos; at = text.find(word, at + 1))
    if ((at == 0 || !is_part(at - 1)) && !is_part(at + word.size())) return true;
  return false;
}

std::string nearest_of(std::string_view word, std::span<const std::string_view> known) {
  constexpr size_t kLongestWord = 256;
  return word.size() > kLongestWord ? "" : suggestion(word, known);
}

}  // namespace mneme::cmd
