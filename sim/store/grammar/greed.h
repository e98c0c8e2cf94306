// Derives greedy requests from the description of a command (grammar.h): each repeatable part repeated, each text made
// long, each number and each stored value made large, and the whole command repeated; one at a time and in pairs.
//
//   for (const GreedyCase& one : greedy_cases(description))
//     send(greedy_request(one, Way::kScript, seed, /*reductions=*/0));   // on the data of all shapes (words.h)
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/store/grammar/words.h"

namespace mneme::sim::grammar {

// One respect in which a request is large.
struct Greed {
  enum class Manner : uint8_t {
    kRepeated,  // with the same words each time
    kVaried,    // repeated with other keys and members
    kLong,
    kExtreme,
    kShaped,
    kCopies,  // Repeats the whole command.
  };

  Manner manner;
  const Part* part;
  Shape shape = Shape::kSmall;
  // The alternatives that lead to the part, indexed by the id of their choice.
  std::map<size_t, size_t> alternatives = {};
};

struct GreedyCase {
  const Description* description;
  std::vector<Greed> greeds;  // none, one or two

  std::string name() const;  // such as "hmget: wide @hash(2), repeated <member>(3)"
};

[[nodiscard]] std::vector<GreedyCase> greedy_cases(const Description& description);

enum class Way : uint8_t { kAlone, kTransaction, kScript };  // the script has written before it calls the command

// A request beyond a limit is refused before it costs anything. So callers try again with further reductions, each of
// which divides the repetitions and lengths by 4.
inline constexpr size_t kMaxReductions = 4;

// Instead of a seed: leaves out each option that the case does not need, and otherwise takes the first alternative.
inline constexpr uint64_t kBare = 0;

// The commands to send in one pipeline. The seed chooses the options that the case leaves open.
[[nodiscard]] std::vector<std::vector<std::string>> greedy_request(const GreedyCase& one, Way way, uint64_t seed,
                                                                   size_t reductions);

}  // namespace mneme::sim::grammar
