// Tests strings against a regular expression (pattern.h). Unlike a library, the matcher charges the meter its exact
// work as it goes. So it pauses in a lane, and all replicas stop it at the same character.
//
// The pattern becomes a list of steps, and all ways through them are followed at once (Thompson, CACM 11(6), 1968).
// The steps that are reached after a character form a *state*. A bounded cache has the transitions between states, so
// most characters cost one lookup.
#pragma once

#include <array>
#include <map>

#include "core/kv/json/charges.h"
#include "core/kv/json/pattern.h"

namespace mneme::kv::json {

class Matcher {
 public:
  // With `is_whole`, the whole string must match, instead of any part. All methods may throw or suspend like
  // Meter::check().
  Matcher(Pattern pattern, bool is_whole, Charges& charges);

  // Fails, with the reply for the client, if the answer depends on whether a character that characters.h does not know
  // is a letter or a digit.
  Result<bool> matches(std::string_view string);
  uint64_t bytes() const { return memory_.bytes() + cache_memory_.bytes(); }

 private:
  struct Step {
    // kFork continues both at the next step and at `value`. The others are as in Pattern::Node.
    enum class Sort : uint8_t { kCharacter, kFoldedCharacter, kClass, kAnchor, kFork, kJump, kAccept };
    Sort sort;
    uint32_t value = 0;
  };
  // What anchors need to know about a neighbouring character.
  enum class Neighbour : uint8_t { kNone, kNewline, kWord, kOther, kUnknown };
  struct Position {
    std::vector<uint16_t> steps;  // The steps reached, before forks and anchors are followed.
    Neighbour before = Neighbour::kNone;
    bool is_in_doubt = false;  // A way through the steps has ended at a character of unknown kind.

    auto operator<=>(const Position&) const = default;
  };
  enum class Verdict : uint8_t { kMatches, kFails, kInDoubt };
  struct State {
    const Position* position = nullptr;  // Points to this state's key in `states_`.
    std::array<State*, 128> by_ascii{};
    std::map<char32_t, State*> by_other;
    std::optional<Verdict> at_end;
  };

  void emit(const Pattern::Node& node);
  void emit_repetition(const Pattern::Node& node);
  size_t add_step(Step::Sort sort, size_t value = 0);
  void aim_here(size_t step) { steps_[step].value = static_cast<uint32_t>(steps_.size()); }

  State* state_at(Position position);
  State* follow(State& state, char32_t character);
  Verdict verdict_at_end(State& state);
  bool advance(const Position& from, std::optional<char32_t> character, Position& to);
  bool accepts(Step step, char32_t character, bool& is_in_doubt) const;
  static Neighbour neighbour_of(std::optional<char32_t> character);
  static bool passes(Pattern::Anchor anchor, Neighbour before, Neighbour after, bool& is_in_doubt);

  Meter& meter_;
  const bool is_whole_;
  Temporary memory_;
  Temporary cache_memory_;
  std::vector<CharacterClass> classes_;
  std::vector<Step> steps_;
  std::vector<uint64_t> visited_in_;  // for each step, the last call of advance() that has reached it
  uint64_t advances_ = 0;
  std::vector<uint16_t> pending_;
  std::map<Position, State> states_;
  State* first_ = nullptr;  // The start state, or null if it is not in the cache.
  State matched_;           // The state after a match, in which no further character matters.
};

}  // namespace mneme::kv::json
