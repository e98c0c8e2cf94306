// Writes an operation of a workload (sim/run/workload.h) as words, and reads it back. One function does both:
//
//   void describe(sim::Words& words) {          // "PUT k3 17"
//     words.choice(kind, {"GET", "PUT"});
//     words.key(key);
//     if (kind == kPut) words.number(value);
//   }
//
// Spaces separate the words. Within a word, '%', the space and bytes that are not printable ASCII are written as '%'
// and two hex digits. An empty word is a single '%'.
#pragma once

#include <concepts>
#include <initializer_list>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/error.h"
#include "core/base/text.h"

namespace mneme::sim {

struct OperationText {
  std::string words;
  std::string key;  // the word of the first call of Words::key(); may be empty
};

class Words {
 public:
  // An enum, a bool or a number, with a name for each of its values from 0 on.
  template <class T>
  void choice(T& value, std::initializer_list<std::string_view> names) {
    value = static_cast<T>(place_among(static_cast<size_t>(value), names));
  }
  template <std::integral T>
  void number(T& value) {
    std::string word = std::to_string(value);
    text(word);
    if (const std::optional<T> read = whole_number<T>(word))
      value = *read;
    else
      refuse(word, "a whole number from " + std::to_string(std::numeric_limits<T>::min()) + " to " +
                       std::to_string(std::numeric_limits<T>::max()));
  }
  void text(std::string& value);
  // Text that names what the operation is about. `shrink` tries to leave out all operations on a key at once, and to
  // give all operations the same key.
  void key(std::string& value);
  // A word that is always the same, such as "to".
  void literal(std::string_view word) { place_among(0, {word}); }
  // All remaining words, such as the steps of a transaction. `T` has describe(), too, with at least one word.
  template <class T>
  void list(std::vector<T>& values) {
    if (unread_)
      for (values.clear(); has_more();) values.emplace_back().describe(*this);
    else
      for (T& value : values) value.describe(*this);
  }

  template <class Operation>
  static OperationText write(Operation operation) {
    Words words;
    operation.describe(words);
    return std::move(words.written_);
  }
  // Fails with kInvalid and a message that names the first wrong word.
  template <class Operation>
  static Result<Operation> read(std::string_view text) {
    Words words;
    words.unread_ = text;
    Operation operation{};
    operation.describe(words);
    if (words.has_more()) words.refuse(words.next_word(), "the end");
    if (!words.mistake_.empty()) return fail(ErrorCode::kInvalid, std::move(words.mistake_));
    return operation;
  }

 private:
  Words() = default;
  size_t place_among(size_t place, std::initializer_list<std::string_view> names);
  bool has_more() const;
  std::string_view next_word();  // Returns an empty view if no word is left.
  void refuse(std::string_view found, std::string_view expected);

  OperationText written_;
  std::optional<std::string_view> unread_;  // The text still to read, or nullopt if this object writes.
  std::string mistake_;                     // The first error, if any.
};

}  // namespace mneme::sim
