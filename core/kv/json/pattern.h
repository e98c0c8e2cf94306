// The regular expressions of filters: a fixed subset of those of Redis 8, with the same meaning.
//
//   characters   a  \.  \n \r \t \f \v \a  \x41 \x{e9} \u00e9
//   classes      .  [a-z]  [^a-z]  [[:alpha:]]  \d \w \s \D \W \S
//   anchors      ^  $  \A  \z  \b  \B
//   repetition   *  +  ?  {2}  {2,}  {2,5}, each also with a further ?; a count is at most 1,000
//   groups       a|b  (a)  (?:a)  (?P<name>a)  (?<name>a); at most 32 levels
//   flags        (?i)  (?i:a)  (?-i), and likewise m, s and U
//
// A pattern has at most 64 KiB, and 65,000 steps: about one for each character when all repetitions are written out.
// The subset decides what log entries do, so a change needs a new cluster version. matcher.h runs a pattern.
#pragma once

#include "core/base/error.h"
#include "core/kv/json/characters.h"

namespace mneme::kv::json {

struct CharacterClass {
  // \d, \w and \s, and their opposites.
  enum Named : uint8_t { kDigit = 1, kNoDigit = 2, kWord = 4, kNoWord = 8, kSpace = 16, kNoSpace = 32 };

  std::vector<CharacterRange> ranges;  // ascending and disjoint
  uint8_t named = 0;
  bool is_negated = false;
  bool ignores_case = false;  // the ranges are for folded() characters
};

struct Pattern {
  enum class Anchor : uint8_t { kTextBegin, kTextEnd, kLineBegin, kLineEnd, kWordBoundary, kNoWordBoundary };
  struct Node {
    enum class Sort : uint8_t { kCharacter, kFoldedCharacter, kClass, kAnchor, kSequence, kChoice, kRepetition };
    static constexpr uint16_t kUnbounded = UINT16_MAX;

    Sort sort = Sort::kSequence;
    uint32_t value = 0;  // The character, an index into `classes`, or the Anchor.
    uint16_t min = 0;    // `min` and `max` are the counts of a kRepetition.
    uint16_t max = 0;
    uint32_t steps = 1;  // The maximum number of steps that a matcher needs for this node.
    std::vector<Node> children;
  };

  Node root;
  std::vector<CharacterClass> classes;
};

inline constexpr uint32_t kMaxPatternSteps = 65'000;

// An error's message is the reply for the client. kInvalid means that Redis rejects the pattern too, so it matches
// nothing. kUnsupported means that the pattern is outside the subset.
[[nodiscard]] Result<Pattern> parse_pattern(std::string_view text);

}  // namespace mneme::kv::json
