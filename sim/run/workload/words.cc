#include "sim/run/workload/words.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/text.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kEmptyWord = "%";

std::string escaped_word(std::string_view text) {
  if (text.empty()) return std::string(kEmptyWord);
  std::string word;
  for (const char c : text)
    if (c > ' ' && c <= '~' && c != '%')
      word += c;
    else
      word += fmt::format("%{:02X}", static_cast<uint8_t>(c));
  return word;
}

std::optional<std::string> unescaped_word(std::string_view word) {
  std::string text;
  if (word == kEmptyWord) return text;
  for (size_t at = 0; at < word.size(); ++at) {
    auto byte = static_cast<uint8_t>(word[at]);
    if (byte == '%') {
      const auto escaped = at + 2 < word.size() ? whole_number<uint8_t>(word.substr(at + 1, 2), 16) : std::nullopt;
      if (!escaped) return {};
      byte = *escaped;
      at += 2;
    }
    text += static_cast<char>(byte);
  }
  return text;
}

}  // namespace

void Words::text(std::string& value) {
  if (!unread_) {
    if (!written_.words.empty()) written_.words += ' ';
    written_.words += escaped_word(value);
    return;
  }
  const std::string_view word = next_word();
  if (word.empty()) return refuse(word, "another word");
  std::optional<std::string> plain = unescaped_word(word);
  if (!plain) return refuse(word, "two hex digits after '%'");
  value = std::move(*plain);
}

void Words::key(std::string& value) {
  text(value);
  if (written_.key.empty()) written_.key = escaped_word(value);
}

size_t Words::place_among(size_t place, std::initializer_list<std::string_view> names) {
  const bool choice_has_a_name = unread_ || place < names.size();
  CHECK(choice_has_a_name);
  std::string word(unread_ ? "" : names.begin()[place]);
  text(word);
  const auto* found = std::ranges::find(names, word);
  if (found != names.end()) return static_cast<size_t>(found - names.begin());
  refuse(word, fmt::format("{}", fmt::join(names, " or ")));
  return 0;
}

bool Words::has_more() const { return mistake_.empty() && unread_->find_first_not_of(' ') != std::string_view::npos; }

std::string_view Words::next_word() {
  if (!has_more()) return {};
  unread_->remove_prefix(unread_->find_first_not_of(' '));
  const std::string_view word = unread_->substr(0, unread_->find(' '));
  unread_->remove_prefix(word.size());
  return word;
}

void Words::refuse(std::string_view found, std::string_view expected) {
  if (!mistake_.empty()) return;
  mistake_ = fmt::format("expected {}", expected);
  if (!found.empty()) mistake_ += fmt::format(", not '{}'", found);
}

}  // namespace mneme::sim
