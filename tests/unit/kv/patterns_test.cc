// Tests the regular expressions of filters: by examples, and against RE2 on drawn ones.
#include <re2/re2.h>

#include "core/kv/json/matcher.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

// Returns "yes", "no", or the error.
std::string verdict(std::string_view pattern, std::string_view string, bool is_whole = false) {
  Meter meter;
  json::Charges charges(meter, kNewestRules);
  Result<json::Pattern> parsed = json::parse_pattern(pattern);
  if (!parsed) return parsed.error().message;
  const Result<bool> matches = json::Matcher(std::move(*parsed), is_whole, charges).matches(string);
  return !matches ? matches.error().message : *matches ? "yes" : "no";
}

std::string utf8(char32_t character) {
  if (character < 0x80) return {static_cast<char>(character)};
  const int following = character < 0x800 ? 1 : character < 0x10000 ? 2 : 3;
  std::string bytes{static_cast<char>((0xff00U >> (following + 1)) | character >> (6 * following))};
  for (int left = following - 1; left >= 0; --left) bytes += static_cast<char>(0x80 | (character >> (6 * left) & 0x3f));
  return bytes;
}

class DrawnPatterns {
 public:
  explicit DrawnPatterns(uint64_t seed) : bits_(mix(seed)) {}

  // Older versions of RE2 join some alternatives wrongly if only one of them ignores case. So flags come first.
  std::string pattern() { return pick({"", "", "(?i)", "(?m)", "(?s)", "(?ims)"}) + choice(2); }
  std::string string() {
    std::string text;
    for (uint64_t left = below(7); left > 0; --left) text += pick({"a", "a", "b", "B", "c", "1", " ", "\n", ".", "-"});
    return text;
  }

 private:
  uint64_t below(uint64_t count) { return (bits_ = mix(bits_ + 1)) % count; }
  std::string pick(std::initializer_list<const char*> texts) { return texts.begin()[below(texts.size())]; }
  std::string choice(int depth) {
    std::string text;
    for (uint64_t left = below(4); left > 0; --left) text += item(depth);
    return below(4) == 0 ? text.append("|").append(choice(depth)) : text;
  }
  std::string item(int depth) {
    if (below(6) == 0) return pick({"^", "$", "\\b", "\\B", "\\A", "\\z"});
    std::string text = pick({"a", "a", "b", "B", ".", "\\.", "\\n", "\\x61", "[ab]", "[^a]", "[A-b-]", "[]a]", "\\d",
                             "\\w", "\\S", "[^\\w ]", "[[:upper:]1]"});
    if (depth > 0 && below(3) == 0) text = pick({"(", "(?:"}).append(choice(depth - 1)).append(")");
    return text.append(pick({"", "", "", "", "*", "+", "?", "*?", "{2}", "{0}", "{1,}", "{0,2}", "{2,3}?"}));
  }

  uint64_t bits_;
};

}  // namespace

TEST_CASE("drawn patterns match what RE2 matches", "[documents][patterns]") {
  size_t matches = 0;
  for (uint64_t seed = 1; seed <= 2000; ++seed) {
    DrawnPatterns drawn(seed);
    const std::string pattern = drawn.pattern();
    const RE2 other(pattern, RE2::Quiet);
    INFO(pattern);
    REQUIRE(other.ok());
    Meter meter;
    json::Charges charges(meter, kNewestRules);
    json::Matcher part(json::parse_pattern(pattern).value(), /*is_whole=*/false, charges);
    json::Matcher whole(json::parse_pattern(pattern).value(), /*is_whole=*/true, charges);
    for (int round = 0; round < 10; ++round) {
      const std::string string = drawn.string();
      INFO(string);
      REQUIRE(part.matches(string).value() == RE2::PartialMatch(string, other));
      REQUIRE(whole.matches(string).value() == RE2::FullMatch(string, other));
      matches += RE2::FullMatch(string, other) ? 1 : 0;
    }
  }
  CHECK(matches > 1000);
}

TEST_CASE("a matcher whose cache overflows gives the same answers in bounded memory", "[documents][patterns]") {
  std::string string;
  for (uint64_t at = 0; at < 20'000; ++at) string += mix(at) % 2 == 0 ? "a" : "é";
  Meter meter;
  json::Charges charges(meter, kNewestRules);
  json::Matcher matcher(json::parse_pattern("a.{20}$").value(), /*is_whole=*/false, charges);
  CHECK(matcher.matches(string + "a" + std::string(20, 'x')).value());
  CHECK_FALSE(matcher.matches(string + "é" + std::string(20, 'x')).value());
  CHECK(meter.borrowed() < 300'000);
}

TEST_CASE("classes and case follow Unicode, as in Redis, or the string is refused", "[documents][patterns]") {
  CHECK(verdict("^\\w+$", "Größe_Ж漢字") == "yes");
  CHECK(verdict("\\d", "Größe – €") == "no");
  CHECK(verdict("^\\d$", "٣") == "yes");
  CHECK(verdict("a\\sb", "a\u00a0b") == "yes");
  CHECK(verdict("\\bö", "größe") == "no");
  CHECK(verdict("(?i)MÜLLER", "Herr müller") == "yes");
  CHECK(verdict("(?i)^[а-я]+$", "МОСКВА") == "yes");
  CHECK(verdict("(?i)[^k]", "\u212a") == "no");
  CHECK(verdict("a(?i)b|c", "C") == "yes");
  CHECK(verdict("(?i:a)b|(?-i)c", "ABC") == "no");
  CHECK(verdict("^(?<n>a)(?P<m>.)\\u00e9$", "a😀é") == "yes");
  // The table lacks the Georgian script.
  CHECK(verdict("^[ა-ჰ]\\S[\\w\\W]$", "აბგ") == "yes");
  CHECK(verdict("\\d", "აბგ 1") == "yes");
  CHECK(verdict("\\d", "აბგ").contains("not supported for the script of this string"));
  CHECK(verdict("(?i)ა", "ა") == "ERR a regular expression with (?i) and U+10D0 is not supported");
}

TEST_CASE("the table of characters agrees with that of RE2", "[documents][patterns]") {
  const RE2 digit("\\p{Nd}");
  const RE2 letter("[\\pL\\pM\\p{Nl}\\p{Pc}\\x{200c}\\x{200d}]");
  const RE2 assigned("[\\pL\\pM\\pN\\pP\\pS\\pZ\\p{Cc}\\p{Cf}]");
  std::string wrong;
  for (char32_t character = 0; character < 0x20000; ++character) {
    const json::CharacterKind kind = json::kind_of(character);
    const std::string text = utf8(character);
    if (kind == json::CharacterKind::kUnknown || !RE2::FullMatch(text, assigned)) continue;
    if ((kind == json::CharacterKind::kDigit) != RE2::FullMatch(text, digit) ||
        (kind == json::CharacterKind::kLetter) != RE2::FullMatch(text, letter))
      wrong += fmt::format(" {:x}", uint32_t{character});
  }
  // All characters with a case lie among these, or have only partners that the table does not claim to know.
  std::string all;
  std::multimap<char32_t, char32_t> by_folded;
  for (char32_t character = 0; character < 0x2200; ++character) {
    all += utf8(character);
    by_folded.emplace(json::folded(character), character);
  }
  for (char32_t character = 0; character < 0x2200; ++character) {
    if (!json::has_known_case({character, character})) continue;
    std::string partners;
    for (auto [next, end] = by_folded.equal_range(json::folded(character)); next != end; ++next)
      partners += utf8(next->second);
    const RE2 other(fmt::format("(?i)(\\x{{{:x}}})", uint32_t{character}));
    std::string found;
    re2::StringPiece rest(all);
    for (std::string one; RE2::FindAndConsume(&rest, other, &one);) found += one;
    if (found != partners) wrong += fmt::format(" case:{:x}", uint32_t{character});
  }
  CHECK(wrong == "");
}

TEST_CASE("a pattern outside the subset is refused by name", "[documents][patterns]") {
  const std::pair<std::string, std::string> kRefused[] = {
      {"\\pL", "'\\p'"},
      {"(a)\\1", "'\\1'"},
      {"\\Qa\\E", "'\\Q'"},
      {"\\<a", "'\\<'"},
      {"(?x) a", "'(?x'"},
      {"(?=a)", "the look-around '(?='"},
      {"(?<n>a)(?<n>b)", "a group whose name is repeated"},
      {"a{,2}", "a '{' that begins no counts"},
      {"a{1001}", "a '{' that begins no counts up to 1000"},
      {"a*+", "a repetition of a repetition"},
      {"[a&&b]", "'&&' in a class"},
      {"[a[b]]", "a '[' in a class"},
      {"[\\w-.]", "a range that begins with a class"},
      {"\\x{d800}", "a hexadecimal escape"},
      {"(a{1000}){66}", "over 65000 steps"},
      {"((){1000}){1000}", "over 65000 steps"},
      {std::string(33, '(') + std::string(33, ')'), "over 32 levels"}};
  for (const auto& [pattern, cause] : kRefused) {
    INFO(pattern << ": " << verdict(pattern, ""));
    CHECK(verdict(pattern, "").starts_with("ERR a regular expression with " + cause));
  }
  CHECK(verdict("(a{1000}){65}", std::string(65'000, 'a'), /*is_whole=*/true) == "yes");
  for (const char* invalid : {"(a", "[a", "*a", "a\\"})
    CHECK(json::parse_pattern(invalid).error().code == ErrorCode::kInvalid);
}
