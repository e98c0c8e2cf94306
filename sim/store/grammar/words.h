// The kinds of words in the descriptions of commands (grammar.h), and the stored data that those words name.
//
//   for (const auto& words : commands_for_data(Shape::kSmall)) ...   // send these first
//   PlainChooser chooser(seed);
//   expand(description, chooser);                                    // an ordinary command on that data
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/store/grammar/grammar.h"

namespace mneme::sim::grammar {

// What a stored value, or the set of keys under an index, is like.
enum class Shape : uint8_t {
  kSmall,  // a few short elements
  kWide,   // one of them has kLongBytes
  kMany,   // thousands of short elements
  kHeavy,  // hundreds of elements of tens of kilobytes
};
inline constexpr Shape kShapes[] = {Shape::kSmall, Shape::kWide, Shape::kMany, Shape::kHeavy};
[[nodiscard]] std::string_view name_of(Shape shape);

// A quarter and a sixteenth of this length are just below limits that are powers of two.
inline constexpr size_t kLongBytes = 1'000'000;

struct WordKind {
  enum class Role : uint8_t {
    kFixed,   // always one of `plain`
    kNumber,  // its cost grows up to `extreme`
    kText,    // may have any length
    kProse,   // the same, and consists of words
    kStored,  // names stored data of any shape, but is no key
    kKey,     // A key of the type `name`.
    kNewKey,
  };

  std::string_view name;
  Role role;
  // Ordinary words; the first selects most data. In them, # stands for the number of the repetition, % for a number
  // that no other word has, and ~ for the shape.
  std::vector<std::string> plain;
  std::string_view extreme = {};

  bool is_key() const { return role == Role::kKey || role == Role::kNewKey; }
};

// Takes a name such as "score" or "@hash". Returns null if there is no such kind.
[[nodiscard]] const WordKind* find_kind(std::string_view name);

// Returns letters that no compression shortens. `bytes` is at most kLongBytes.
[[nodiscard]] std::string_view long_text(size_t bytes);
// Words that all differ.
[[nodiscard]] std::string long_prose(size_t bytes);

// The content of a stored value, for any type.
struct Elements {
  explicit Elements(size_t count);  // Makes short elements.

  std::string text;                  // The value of a string.
  std::vector<std::string> names;    // The fields of a hash: m0, m1 and so on.
  std::vector<std::string> values;   // One for each name.
  std::vector<std::string> members;  // The elements of lists and sets: the names, and the values that are long.
};

// The commands that make one key. `type` is the name of a kind of key without its @, such as "hash".
[[nodiscard]] std::vector<std::vector<std::string>> commands_for_value(std::string_view type, const std::string& key,
                                                                       const Elements& elements);
// The commands that make the script, the function and the user that the descriptions name.
[[nodiscard]] std::vector<std::vector<std::string>> commands_for_scripts_and_users();
// The commands that make the keys and the index of a shape.
[[nodiscard]] std::vector<std::vector<std::string>> commands_for_data(Shape shape);

// Draws ordinary commands, with any options, on the small data. The same seed gives the same commands.
class PlainChooser : public Chooser {
 public:
  explicit PlainChooser(uint64_t seed) : state_(seed) {}
  virtual ~PlainChooser() = default;

  size_t alternative(const Part& choice) override { return below(choice.parts.size()); }
  size_t repetitions(const Part& /*repeated*/) override { return 1 + below(3); }
  std::string word(const Part& part, size_t nth) override;

 protected:
  size_t below(size_t bound);
  // Fills in `pattern`, which is one of WordKind::plain.
  std::string fill(const Part& part, std::string_view pattern, size_t nth, Shape shape);

 private:
  uint64_t state_;
  size_t unique_numbers_ = 0;  // given out so far
};

}  // namespace mneme::sim::grammar
