// Judges the assertions of programs (sim::AssertionCount) over all seeds, and lists them.
//
// A false `always` or a reached `unreachable` has already failed its seed. The other verdicts need all seeds: some seed
// must make a `sometimes` true, and must evaluate an assertion that has `must_hit`. Until then they are *open*.
#pragma once

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "cmd/sim/failure.h"

namespace mneme::cmd {

class Properties {
 public:
  // Adds the assertions of one run.
  void add(const std::vector<sim::AssertionCount>& assertions);
  // Adds the concatenated lists from to_json(). Throws nlohmann::json::exception if `list` has another form.
  void add(const nlohmann::ordered_json& list);
  // Call when no seed is missing.
  void close() { is_closed_ = true; }

  bool empty() const { return sums_.empty(); }
  // The properties that have failed although no seed has.
  std::vector<Problem> unmet() const;
  std::vector<std::string> messages_that_passed() const;
  // The field "properties" of --json.
  nlohmann::ordered_json to_json() const;
  // Prints a line for each property, those that failed first.
  void print() const;

 private:
  using Name = std::pair<std::string, std::string>;  // message and kind
  struct Sum {
    bool must_hit = false;
    uint64_t seeds_true = 0;
    uint64_t seeds_false = 0;
  };
  static bool is_unmet(const Name& name, const Sum& sum);
  static std::string seeds_in_words(const Name& name, const Sum& sum);
  std::string_view verdict_of(const Name& name, const Sum& sum) const;

  std::map<Name, Sum> sums_;
  bool is_closed_ = false;
};

// Returns a suffix for the line of the verdict: "; 2 properties are met by no seed". Empty for 0.
std::string unmet_in_words(size_t count);

}  // namespace mneme::cmd
