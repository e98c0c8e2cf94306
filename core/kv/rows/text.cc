#include "core/kv/rows/text.h"

#include <algorithm>
#include <utility>

#include "core/kv/costs/meter.h"
#include "core/kv/rows/metered_glob.h"

namespace mneme::kv {

bool has_word(Args words, std::string_view wanted) {
  return std::ranges::any_of(words, [&](std::string_view word) { return equals_ignoring_case(word, wanted); });
}

namespace {

// Whether `c` matches the character class that begins at `at`, behind '['. Moves `at` to the closing ']', or to the
// last character of the pattern if the class is not closed. Redis accepts such classes too.
bool class_matches(std::string_view pattern, size_t& at, char c) {
  auto code = [](char x) { return static_cast<unsigned char>(x); };
  bool negated = at < pattern.size() && pattern[at] == '^';
  if (negated) ++at;
  bool found = false;
  for (;; ++at) {
    if (at >= pattern.size()) {
      --at;
      break;
    }
    if (pattern[at] == '\\' && at + 1 < pattern.size()) {
      ++at;
      found |= pattern[at] == c;
    } else if (pattern[at] == ']') {
      break;
    } else if (at + 2 < pattern.size() && pattern[at + 1] == '-') {
      unsigned char low = code(pattern[at]);
      unsigned char high = code(pattern[at + 2]);
      if (low > high) std::swap(low, high);
      at += 2;
      found |= code(c) >= low && code(c) <= high;
    } else {
      found |= pattern[at] == c;
    }
  }
  return found != negated;
}

// Calls before_retry() each time that it backtracks.
template <class Fn>
bool match_glob(std::string_view pattern, std::string_view text, GlobBudget& spent, Fn before_retry) {
  if (spent.is_spent()) return false;
  spent.most_steps += GlobBudget::kStepsPerByte * text.size();
  if (text.empty()) return pattern.empty() || pattern == "*";  // as in Redis, "**" does not match ""
  size_t p = 0;
  size_t t = 0;
  size_t after_star = std::string_view::npos;  // position in the pattern behind the last star
  size_t star_text = 0;                        // end of the text that this star matches so far
  for (;; ++spent.steps) {
    if (spent.is_spent()) return false;
    if (p < pattern.size() && pattern[p] == '*') {
      after_star = ++p;
      star_text = t;
      continue;
    }
    if (t == text.size()) {
      if (p == pattern.size()) return true;
    } else if (p < pattern.size()) {
      size_t next = p;
      bool same = true;
      if (pattern[p] == '[') {
        ++next;
        same = class_matches(pattern, next, text[t]);
        spent.steps += next - p;
      } else if (pattern[p] != '?') {
        if (pattern[p] == '\\' && p + 1 < pattern.size()) ++next;
        same = pattern[next] == text[t];
      }
      if (same) {
        p = next + 1;
        ++t;
        continue;
      }
    }
    if (after_star == std::string_view::npos || star_text == text.size()) return false;
    before_retry();
    p = after_star;
    t = ++star_text;
  }
}

}  // namespace

bool glob_matches(std::string_view pattern, std::string_view text, GlobBudget* budget) {
  GlobBudget unbounded{.most_steps = UINT64_MAX / 2};
  return match_glob(pattern, text, budget != nullptr ? *budget : unbounded, [] {});
}

bool metered_glob_matches(std::string_view pattern, std::string_view text, GlobBudget& budget, Meter& meter) {
  uint64_t paid_steps = budget.steps;
  const auto pay = [&] {
    meter.spend(kWorkOfGlobStep * (budget.steps - paid_steps));
    paid_steps = budget.steps;
    meter.check();
  };
  const bool is_match = match_glob(pattern, text, budget, pay);
  pay();
  return is_match;
}

void append_shown(std::string& out, std::string_view word, size_t limit) {
  for (char c : word.substr(0, limit)) {
    if (c == '\0') return;
    out += c == '\r' || c == '\n' ? ' ' : c;
  }
}

}  // namespace mneme::kv
