// Tests that a query means what it means in Redis 8, in both dialects.
#include <fmt/format.h>

#include "tests/test.h"
#include "tests/unit/search/library.h"

using namespace mneme;
using namespace mneme::search;
using search::testing::Library;

namespace {

// Each of its 512 keys has another choice of the words aa, bb and cc in two fields, of two tags, and of a number.
struct AllChoices : Library {
  AllChoices() : Library("SCHEMA t TEXT u TEXT g TAG n NUMERIC") {
    for (size_t key = 0; key < 512; ++key) {
      const auto at = [&](size_t bit, const std::string& text) { return (key >> bit & 1) != 0 ? text : ""; };
      put(std::to_string(key), {{"t", at(0, "aa ") + at(1, "bb ") + at(2, "cc")},
                                {"u", at(3, "aa ") + at(4, "bb ") + at(5, "cc")},
                                {"g", at(6, "x,") + at(7, "y")},
                                {"n", std::to_string(key >> 8)}});
    }
  }
};

size_t held_by(const Condition& condition) {
  const auto block = [](size_t bytes) { return bytes == 0 ? 0 : bytes + 24; };
  size_t bytes = block(condition.operands.capacity() * sizeof(Condition)) +
                 block(condition.attributes.capacity() * sizeof(size_t)) +
                 block(condition.patterns.capacity() * sizeof(TermPattern));
  for (const TermPattern& pattern : condition.patterns) bytes += heap_bytes_of(pattern.text.capacity());
  for (const Condition& operand : condition.operands) bytes += held_by(operand);
  return bytes;
}

}  // namespace

TEST_CASE("each dialect has its own precedence", "[search]") {
  constexpr std::string_view kReadings[][3] = {// The query, and its readings in dialect 1 and in dialect 2.
                                               {"-@g:{x} @n:[0 0]", "-((@g:{x}) (@n:[0 0]))", "(-(@g:{x})) (@n:[0 0])"},
                                               {"-aa -bb", "(-aa) (-bb)", "(-aa) (-bb)"},
                                               {"-aa bb \"cc\"", "(-(aa bb)) (cc)", "(-aa) (bb) (cc)"},
                                               {"-aa | bb", "-(aa|bb)", "(-aa)|(bb)"},
                                               {"-aa bb*", "-(aa bb)", "-(aa bb)"},
                                               {"@t:\"aa bb\" cc", "(@t:\"aa bb\") (cc)", "(@t:\"aa bb\") (cc)"},
                                               {"@t:aa bb", "@t:(aa bb)", "(@t:aa) (bb)"},
                                               {"@t:aa the bb", "(@t:aa) (bb)", "(@t:aa) (bb)"},
                                               {"@t:aa bb*", "(@t:aa) (bb)", "@t:(aa bb)"},
                                               {"@t:aa | bb", "@t:(aa|bb)", "(@t:aa)|(bb)"},
                                               {"@t:aa | @u:bb", "@t:aa", "(@t:aa)|(@u:bb)"},
                                               {"aa bb | cc", "(aa bb)|(cc)", "(aa bb)|(cc)"},
                                               {"aa bb* | cc", "(aa) (bb|cc)", "(aa bb)|(cc)"},
                                               {"aa | bb @g:{x}", "(aa|bb) (@g:{x})", "(aa)|(bb @g:{x})"},
                                               {"aa | bb | cc @g:{x}", "(aa|bb|cc) (@g:{x})", "(aa|bb|cc) (@g:{x})"},
                                               {"aa-bb", "(aa) (-bb)", "(aa) (-bb)"},
                                               {"aa.bb", "(aa) (bb)", "(aa) (bb)"}};
  AllChoices library;
  for (const auto& [text, in_first, in_second] : kReadings) {
    INFO(text);
    REQUIRE(library.parsed({text}).has_value());
    CHECK(library.found({text}) == library.found({in_first, "DIALECT", "2"}));
    CHECK(library.found({text, "DIALECT", "2"}) == library.found({in_second, "DIALECT", "2"}));
  }
}

TEST_CASE("in dialect 1 a negation covers the next field, and a field ends with its phrase", "[search]") {
  Library library("SCHEMA title TEXT body TEXT state TAG n NUMERIC");
  library.put("a", {{"title", "red hat"}, {"body", "shoes"}, {"state", "deleted"}, {"n", "5"}});
  library.put("b", {{"title", "red hat shoes"}, {"state", "deleted"}, {"n", "500"}});
  library.put("c", {{"title", "red hat"}, {"state", "new"}, {"n", "5"}});
  library.put("d", {{"body", "red hat shoes"}, {"state", "new"}, {"n", "500"}});
  CHECK(library.found({"-@state:{deleted} @n:[0 100]"}) == "b c d");
  CHECK(library.found({"-@state:{deleted} @n:[0 100]", "DIALECT", "2"}) == "c");
  CHECK(library.found({"@title:\"red hat\" shoes"}) == "a b");
}

TEST_CASE("a parameter has escapes as the query has", "[search]") {
  Library library("SCHEMA mail TAG text TEXT n NUMERIC");
  library.put("ann", {{"mail", "Ann@example.com"}, {"text", "e\\-mail"}, {"n", "-3"}});
  library.put("bob", {{"mail", "dir\\x"}, {"text", "e-mail"}, {"n", "3"}});
  const auto found = [&](std::string_view text, std::string_view value) {
    return library.found({text, "PARAMS", "2", "m", value, "DIALECT", "2"});
  };
  CHECK(found("@mail:{$m}", "ann\\@example\\.com") == "ann");
  CHECK(found("@mail:{$m}", "ann@example.com") == "ann");
  CHECK(found("@mail:{$m*}", "ann\\@ex") == "ann");
  CHECK(found("@mail:{$m}", " ann@example.com").empty());
  CHECK(found("@mail:{$m}", "dir\\x") == "bob");
  CHECK(found("@mail:{$m}", "dir\\\\x") == "bob");
  CHECK(found("$m", "E\\-mail") == "ann");
  CHECK(found("@n:[-$m 0]", "3") == "ann");
  CHECK(found("@n>$m", "-3") == "bob");
}

TEST_CASE("words and tags are cut and stemmed as in Redis", "[search]") {
  Library library("SCHEMA t TEXT plain TEXT NOSTEM g TAG");
  library.put("lines", {{"t", "one\ntwo"}, {"g", "big box"}});
  library.put("short", {{"t", "ups -5"}, {"g", "a.b"}});
  library.put("root", {{"plain", "run"}});
  library.put("fields", {{"t", "fox and hound"}, {"plain", "bye"}});
  library.put("array", {{"t", "hound"}, {"t", "bye İz"}});
  constexpr std::string_view kCases[][2] = {{"two", ""},
                                            {"onetwo", "lines"},
                                            {"up", ""},
                                            {"5", "short"},
                                            {"-5", ""},
                                            {"running", "root"},
                                            {"@plain:running", ""},
                                            {"@t|plain:running", ""},
                                            {"\"fox hound\"", "fields"},
                                            {"\"fox and hound\"", ""},
                                            {"\"hound bye\"", "fields"},
                                            {"\"bye bye\"", "array fields"},
                                            {"iz", ""},
                                            {"İZ", "array"},
                                            {"@g:{big   box}", "lines"},
                                            {"@g:{big.box}", "lines"},
                                            {"@g:{a.b}", ""},
                                            {"@g:{a\\.b | \"big box\"}", "lines short"},
                                            {"", ""}};
  for (const auto& [text, keys] : kCases) {
    INFO(text);
    CHECK(library.found({text, "DIALECT", "2"}) == keys);
  }
}

TEST_CASE("a query that Redis would misread is refused with the reason", "[search]") {
  Library library("SCHEMA t TEXT g TAG n NUMERIC");
  constexpr std::string_view kCases[][2] = {{"w*", "prefixes of fewer than two letters"},
                                            {"@g:{w*}", "prefixes of fewer than two letters"},
                                            {"-info", "'-' before such a word"},
                                            {"@g:{x} | word", "needs parentheses"},
                                            {"@g:{lord of war}", "stop word"},
                                            {"@g:{x-y}", "backslash before punctuation"},
                                            {"*fix", "suffixes"},
                                            {"(x=>{$weight:2}) y", "attributes in braces"},
                                            {"a ~b", "optional terms"}};
  for (const auto& [text, reason] : kCases) {
    INFO(text);
    CHECK(library.found({text}).contains(reason));
  }
  CHECK(library.found({"@n:[$p 9]", "PARAMS", "2", "p", "(1", "DIALECT", "2"}).contains("not a number"));
  CHECK(library.found({"x", "SCORER", "TFIDF"}).contains("TFIDF"));
}

TEST_CASE("equal operands are matched once, and a query knows its memory", "[search]") {
  const Library library("SCHEMA t TEXT plain TEXT NOSTEM g TAG n NUMERIC");
  for (const std::string_view dialect : {"1", "2"}) {
    for (const std::string_view joint : {" ", "|"}) {
      for (const std::string_view part : {"wo{}*", "running{}", "(@t|plain:a_long_word_of_many_letters{}ing)",
                                          "(-(@n!=1{}))", "(@g:{{a{}|b|c}})", "\"xx yy zz{}\""}) {
        std::string equal;
        std::string distinct;
        for (size_t at = 0; at < 513; ++at) {
          equal += fmt::format("{}{}", at == 0 ? "" : joint, fmt::format(fmt::runtime(part), 0));
          distinct += fmt::format("{}{}", at == 0 ? "" : joint, fmt::format(fmt::runtime(part), at));
        }
        INFO(part);
        CHECK(library.parsed({equal, "DIALECT", dialect}).value().condition.weight == 513);
        const Query query = library.parsed({distinct, "DIALECT", dialect}).value();
        CHECK(query.condition.operands.size() == 513);
        CHECK(query.bytes >= sizeof query + held_by(query.condition));
      }
    }
  }
}
