// Reads EDN (https://github.com/edn-format/edn) and what Clojure prints besides: #object[...], #"regex", #'var, ##Inf,
// #:namespace{...}, ^metadata and #<Object>.
//
// The reader builds no tree. A form is a substring of the text, and another reader can walk through its elements:
//
//   EdnReader reader("#_ignored [1 2] ; a comment");
//   const EdnForm form = TRY(reader.read());   // kSequence, "[1 2]"
//
// Errors are kInvalid, or kTooLarge for a limit of file_text.h. They name no line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "core/base/error.h"

namespace mneme::check {

// kAtom: nil, a boolean, number, character, symbol or keyword. kSequence: a vector or list.
enum class EdnType : uint8_t { kAtom, kString, kSequence, kMap, kSet, kTagged };

struct EdnForm {
  EdnType type = EdnType::kAtom;
  std::string_view text = "nil";  // The source text, with quotes, brackets and tag.

  bool is_nil() const { return text == "nil"; }
};

class EdnReader {
 public:
  // `text` must outlive the reader and its forms.
  explicit EdnReader(std::string_view text) : rest_(text) {}

  // Skips white space, commas, comments and discarded forms (#_).
  Result<void> skip_blanks() { return skip_blanks(0); }
  // Skips blanks and reads one form.
  Result<EdnForm> read() { return read(0, nullptr); }
  // The text that has not been read.
  std::string_view rest() const { return rest_; }
  void skip(size_t bytes) { rest_.remove_prefix(bytes); }
  // Restarts the count of elements. kMaxEntryElements applies to everything that is read between two calls.
  void begin_entry() { elements_ = 0; }

  // Returns a text that is equal for two forms iff Clojure calls them equal: `(+1, 2N)` gives `[1 2]`, and the elements
  // of maps and sets are sorted. Fractions are compared as they are written. `form` must come from read().
  static std::string canonical(const EdnForm& form);

 private:
  // If `out` is not null, these functions append the canonical text to it.
  Result<void> skip_blanks(size_t depth);
  Result<EdnForm> read(size_t depth, std::string* out);
  Result<EdnType> read_dispatch(size_t depth, std::string* out);
  Result<EdnType> read_collection(EdnType type, size_t depth, std::string* out);
  Result<EdnType> read_string(std::string* out);
  std::string_view take_token();

  std::string_view rest_;
  size_t elements_ = 0;
};

// The contents of a form of type kString, with its escapes resolved.
std::string edn_string(const EdnForm& form);
// Appends `contents` as an EDN string.
void append_edn_string(std::string& out, std::string_view contents);
// Returns the elements of a vector or list that has exactly two, and otherwise nullopt.
std::optional<std::pair<EdnForm, EdnForm>> edn_pair(const EdnForm& form);

}  // namespace mneme::check
