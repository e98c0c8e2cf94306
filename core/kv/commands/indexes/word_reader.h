// Takes the arguments of FT.CREATE and FT.SEARCH from the front. Errors are replies; `what` names the option in them.
#pragma once

#include <fmt/ranges.h>

#include <cmath>

#include "core/kv/commands/replying.h"
#include "core/kv/commands/score.h"

namespace mneme::kv::indexes {

class WordReader {
 public:
  explicit WordReader(Args words) : rest_(words) {}

  bool is_at_end() const { return rest_.empty(); }
  std::string_view next() const { return rest_.empty() ? "" : rest_[0]; }
  bool take(std::string_view lower_case) {
    if (rest_.empty() || !equals_ignoring_case(rest_[0], lower_case)) return false;
    rest_ = rest_.subspan(1);
    return true;
  }

  Result<std::string_view> word(std::string_view what) {
    if (rest_.empty()) return rejected(fmt::format("ERR an argument for {} is missing", what));
    return std::exchange(rest_, rest_.subspan(1))[0];
  }
  Result<size_t> integer(std::string_view what, size_t min_value, size_t max_value) {
    const std::optional<size_t> number = whole_number<size_t>(TRY(word(what)));
    if (number && *number >= min_value && *number <= max_value) return *number;
    return rejected(fmt::format("ERR {} must be an integer from {} to {}", what, min_value, max_value));
  }
  Result<double> real(std::string_view what) {
    const std::optional<double> number = parse_score(TRY(word(what)));
    if (number && *number >= 0 && std::isfinite(*number)) return *number;
    return rejected(fmt::format("ERR {} must be a number that is not negative", what));
  }
  // Takes a count, and then that many words.
  Result<Args> counted(std::string_view what) {
    const size_t count = TRY(integer(fmt::format("the count of {}", what), 0, std::max<size_t>(rest_.size(), 1) - 1));
    return std::exchange(rest_, rest_.subspan(count)).first(count);
  }
  // Takes the next word, and returns its index in `lower_case`.
  Result<size_t> choice(std::string_view what, std::initializer_list<std::string_view> lower_case) {
    return choice(what, Args(lower_case));
  }
  Result<size_t> choice(std::string_view what, Args lower_case) {
    for (size_t at = 0; at < lower_case.size(); ++at)
      if (take(lower_case[at])) return at;
    return rejected(fmt::format("ERR {} is not supported as {}; use one of {}", quoted_word(TRY(word(what))), what,
                                fmt::join(lower_case, ", ")));
  }

 private:
  Args rest_;
};

}  // namespace mneme::kv::indexes
