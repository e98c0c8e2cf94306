// Cuts text into words as RediSearch does: at white space and at ASCII punctuation other than '_', unless a backslash
// precedes it. Words are in lower case.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "core/kv/commands/indexes/schema.h"

struct sb_stemmer;

namespace mneme::search {

[[nodiscard]] bool separates_words(char c);
// Of Unicode. Bytes that are no UTF-8 stay.
[[nodiscard]] std::string in_lower_case(std::string_view text);
// Until the visitor returns false.
void for_each_word(std::string_view text, const std::function<bool(std::string word)>& visitor);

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
