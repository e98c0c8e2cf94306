// Fills in the descriptions of commands (grammar/grammar.h) for one race. It has few keys and members, so that the
// commands of different connections meet, and new values, so that a reply shows which write it has seen.
#pragma once

#include <map>

#include "sim/store/clients/races/arena.h"
#include "sim/store/grammar/words.h"

namespace mneme::sim::races {

class Vocabulary final : public grammar::PlainChooser {
 public:
  // `arena` must outlive this object.
  Vocabulary(const Arena& arena, uint64_t seed);

  Words draw(const grammar::Description& description);
  using PlainChooser::below;
  bool in_percent(size_t percent) { return below(100) < percent; }
  template <class Range>
  const auto& one_of(const Range& all) {
    return *std::next(std::begin(all), static_cast<ptrdiff_t>(below(std::size(all))));
  }
  // `kind` is a kind of word that is no key, such as "prose".
  std::string word_of(std::string_view kind);

  const std::string& prefix() const { return prefix_; }  // All keys begin with it.
  std::string index() const { return arena_.name + "index"; }

  std::map<std::string, std::string> keys;  // The keys so far, with their types. A key that should not exist has "new".
  bool has_named_database = false;          // Set once a command may use the second database.

 private:
  std::string word(const grammar::Part& part, size_t nth) override;
  std::string key_of(std::string_view type);
  std::optional<std::string> special_word(std::string_view kind);
  int64_t long_life_in_seconds();

  const Arena& arena_;
  const std::string prefix_;
  const size_t keys_of_type_ = 1 + below(4);
  const size_t percent_of_long_values_ = below(2) * 25;
  const kv::CommandSpec* row_ = nullptr;  // The command that is being drawn.
  size_t values_ = 0;
  int64_t lives_ = 0;
};

}  // namespace mneme::sim::races
