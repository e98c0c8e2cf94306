// Writes the lengths, strings and packed sequences of a RESTORE payload, each in a drawn one of its legal forms.
//
// A writer asks has_flaw() wherever a payload can be wrong. A first pass collects these places. A second pass with the
// same seed writes the same payload up to a chosen place, and the flaw there.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace mneme::sim {

class PayloadParts {
 public:
  using Words = std::vector<std::string>;
  struct Flaw {
    std::string_view error;  // a part of the reply; empty: there is no flaw
    uint64_t nth = 0;        // of the places with this error
  };

  PayloadParts(uint64_t seed, Flaw flaw) : bits_(seed), flaw_(flaw) {}

  uint64_t draw(uint64_t count);
  // Letters or an integer. Sizes and numbers are often next to the bound of some form.
  std::string draw_word();
  std::string draw_integer();

  bool has_flaw(std::string_view error) { return places_[error]++ == flaw_.nth && error == flaw_.error; }
  // How often has_flaw() was asked, by error.
  const std::map<std::string_view, uint64_t>& places() const { return places_; }

  // These append to `out`.
  void length(uint64_t number);
  void string(const std::string& text);
  void listpack(const Words& items);
  void ziplist(const Words& items);
  void intset(const Words& items);

  static std::string little_endian(uint64_t number, size_t bytes);
  static std::string big_endian(uint64_t number, size_t bytes);

  std::string out;
  size_t decompressed = 0;  // bytes for which the compressed strings in `out` stand

 private:
  void compressed(std::string_view text);
  std::string listpack_item(const std::string& word);
  std::string ziplist_item(const std::string& word);
  void packed(const std::string& tail_offset, size_t count, const std::string& items);

  uint64_t bits_;
  Flaw flaw_;
  std::map<std::string_view, uint64_t> places_;
};

}  // namespace mneme::sim
