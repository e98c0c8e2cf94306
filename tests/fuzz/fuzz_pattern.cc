// Fuzz target for regular expressions. An input is a pattern, a newline, and a string. Nothing crashes, a refusal names
// its cause, and on ASCII an admitted pattern matches what RE2 matches.
#include <re2/re2.h>

#include "core/kv/json/matcher.h"
#include "tests/fuzz/target.h"

namespace json = mneme::kv::json;
using mneme::fuzz::require;
using mneme::kv::Meter;

namespace {

// RE2 leaves the vertical tab out of \s, and its older versions join some alternatives wrongly if only one ignores
// case.
bool may_differ_in_re2(std::string_view input) {
  const auto is_unusual = [](char c) { return static_cast<uint8_t>(c) >= 0x80 || c == '\v'; };
  return std::ranges::any_of(input, is_unusual) || (input.contains('|') && input.contains("(?")) ||
         input.contains("{0") || input.contains(",0");  // RE2 also takes a count with a leading zero as literal text.
}

void check_matching(const json::Pattern& pattern, std::string_view text, std::string_view string, bool compares) {
  Meter meter;
  const Meter::Attempt attempt(meter, {.budget = {.work = 10'000'000, .bytes = 10'000'000}});
  json::Charges charges(meter, mneme::kNewestRules);
  const RE2 other(text, RE2::Quiet);
  try {
    const auto whole = json::Matcher(pattern, /*is_whole=*/true, charges).matches(string);
    json::Matcher matcher(pattern, /*is_whole=*/false, charges);
    const auto part = matcher.matches(string);
    require(!whole.value_or(false) || part.value_or(false), "a match of the whole string is one of a part");
    require(matcher.matches(string).value_or(false) == part.value_or(false), "the cache changes no result");
    if (!compares || !other.ok()) return;
    require(whole == RE2::FullMatch(string, other) && part == RE2::PartialMatch(string, other), "RE2 agrees");
  } catch (const Meter::Stop&) {
    require(meter.exceeded() != Meter::Limit::kNone, "only a limit stops a matcher");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::vector<char> block(data, data + size);
  const std::string_view input(block.data(), block.size());
  const std::string_view text = input.substr(0, input.find('\n'));
  if (const auto pattern = json::parse_pattern(text))
    check_matching(*pattern, text, input.substr(std::min(text.size() + 1, size)), !may_differ_in_re2(input));
  else
    require(pattern.error().message.contains("regular expression"), "a refusal names its cause");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {"^(ab|c)*d{2,3}$\nabcddd",
          "(?i)[a-f\\d_]+\\b.?\\x41\nFa_1 a",
          "(?ms)^[^[:space:]\\]]{2,}?$.\\z\nxy\nab\n",
          "(?P<name>\\w+)@(?:\\S+\\.)+com\nann@example.com",
          "(?i:\xc3\xa4\\u00df)\\W\\x{20ac}|\\B\n\xc3\x84\xc3\x9f \xe2\x82\xac",
          "(a?){30}a{30}\naaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"};
}
