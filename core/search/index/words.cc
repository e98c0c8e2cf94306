#include "core/search/index/words.h"

#include <libstemmer.h>
#include <utf8proc.h>

#include <algorithm>

#include "core/base/bytes.h"
#include "core/base/check.h"

namespace mneme::search {

namespace {

constexpr std::string_view kDefaultStopWords[] = {
    "a",    "is",    "the",  "an",    "and",   "are",  "as",   "at", "be",  "but",  "by",
    "for",  "if",    "in",   "into",  "it",    "no",   "not",  "of", "on",  "or",   "such",
    "that", "their", "then", "there", "these", "they", "this", "to", "was", "will", "with"};

}  // namespace

bool is_punctuation(char c) {
  const bool is_letter = to_lower(c) >= 'a' && to_lower(c) <= 'z';
  return c > ' ' && c <= '~' && !is_letter && !is_digit(c);
}

bool separates_words(char c) { return c == ' ' || c == '\t' || (is_punctuation(c) && c != '_' && c != '\\'); }

std::string_view without_spaces(std::string_view text) {
  while (!text.empty() && is_space(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_space(text.back())) text.remove_suffix(1);
  return text;
}

std::string in_lower_case(std::string_view text) {
  std::string lower;
  lower.reserve(text.size());
  while (!text.empty()) {
    utf8proc_int32_t character = 0;
    const auto length = static_cast<uint8_t>(text[0]) < 0x80
                            ? 0
                            : utf8proc_iterate(as_bytes(text).data(), std::ssize(text), &character);
    if (length <= 0) {
      lower += to_lower(text[0]);
      text.remove_prefix(1);
      continue;
    }
    utf8proc_uint8_t bytes[4];
    lower += as_text(ByteView(bytes, static_cast<size_t>(utf8proc_encode_char(utf8proc_tolower(character), bytes))));
    if (character == U'\u0130') lower += "\u0307";  // only the dotted I becomes two characters
    text.remove_prefix(static_cast<size_t>(length));
  }
  return lower;
}

void for_each_word(std::string_view text, const std::function<bool(std::string word)>& visitor) {
  std::string word;
  bool is_escaped = false;
  for (const char c : before_null(text)) {
    const bool begins_escape = c == '\\' && !is_escaped;
    if (!is_escaped && separates_words(c)) {
      if (!word.empty() && !visitor(in_lower_case(word))) return;
      word.clear();
    } else if (!begins_escape && !is_control(c)) {
      word += c;
    }
    is_escaped = begins_escape;
  }
  if (!word.empty()) visitor(in_lower_case(word));
}

// RediSearch keeps a weight as a float, and a frequency as an integer.
uint32_t frequency_of(double weight) {
  constexpr double kMaxFrequency = 16'777'216;  // so that no sum overflows
  return static_cast<uint32_t>(static_cast<float>(std::clamp(weight, 1.0, kMaxFrequency)));
}

uint32_t stem_frequency_of(double weight) { return frequency_of(weight * 0.2); }

Language::Language(const kv::indexes::Schema& schema)
    : stemmer_(sb_stemmer_new(schema.language.c_str(), "UTF_8"), sb_stemmer_delete) {
  CHECK(stemmer_ != nullptr);
  if (!schema.stop_words) stop_words_ = {std::begin(kDefaultStopWords), std::end(kDefaultStopWords)};
  for (const std::string& word : schema.stop_words.value_or(std::vector<std::string>()))
    stop_words_.insert(in_lower_case(word));
}

std::string Language::stem_of(std::string_view word) const {
  constexpr size_t kLongestWord = 256;  // no language has longer ones
  if (word.size() > kLongestWord) return std::string(word);
  const sb_symbol* stem = sb_stemmer_stem(stemmer_.get(), as_bytes(word).data(), static_cast<int>(word.size()));
  CHECK(stem != nullptr);
  return std::string(as_text(ByteView(stem, static_cast<size_t>(sb_stemmer_length(stemmer_.get())))));
}

}  // namespace mneme::search
