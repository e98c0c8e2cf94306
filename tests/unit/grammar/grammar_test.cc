// Ties the descriptions of commands to their rows. `greedy_requests --plain` shows that a node accepts them.
#include "sim/store/grammar/grammar.h"

#include <algorithm>
#include <set>

#include "core/service/admin/commands.h"
#include "sim/store/grammar/greed.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim::grammar;

namespace {

using Words = std::vector<std::string>;

bool needs_description(const kv::CommandSpec& row) {
  return !row.is(kv::kInternal) && !std::holds_alternative<std::monostate>(row.execute);
}

// Returns how the description contradicts its row, or "" if it does not.
std::string contradiction_of(const Description& description) {
  const kv::CommandSpec* row = node::commands().find(description.name);
  if (row == nullptr || !needs_description(*row)) return "clients have no such command";
  PlainChooser chooser(1);
  for (int draw = 0; draw < 100; ++draw) {
    const DrawnCommand command = *expand(description, chooser);
    const std::vector<std::string_view> args(command.words.begin(), command.words.end());
    std::string error;
    if (node::commands().check(args, error) != row) return "arity";
    std::vector<size_t> keys;
    kv::for_each_key(*row, args, [&](std::string_view key) {
      keys.push_back(static_cast<size_t>(std::ranges::find(args, key.data(), &std::string_view::data) - args.begin()));
    });
    std::ranges::sort(keys);
    if (keys != command.keys) return "keys";
  }
  return {};
}

Description described(std::string_view text) {
  auto all = parse_descriptions(text);
  INFO((all ? "" : all.error().message));
  REQUIRE(all);
  return all->back();
}

// Takes the first alternative, and repeats each part twice.
class FixedChooser final : public PlainChooser {
 public:
  FixedChooser() : PlainChooser(1) {}
  size_t alternative(const Part& /*choice*/) override { return 0; }
  size_t repetitions(const Part& /*repeated*/) override { return 2; }
};

Words words_of(std::string_view text) {
  FixedChooser chooser;
  return expand(described(text), chooser)->words;
}

}  // namespace

TEST_CASE("each command that a client can send has exactly one description", "[grammar]") {
  for (const kv::CommandSpec* row : node::commands().all()) {
    INFO(row->name << " needs one line in sim/store/grammar/commands.cc");
    CHECK(std::ranges::count(descriptions(), row->name, &Description::name) == (needs_description(*row) ? 1 : 0));
  }
}

TEST_CASE("each description has the arity and the keys of its row", "[grammar]") {
  for (const Description& description : descriptions()) {
    INFO(description.name);
    CHECK(contradiction_of(description) == "");
  }
}

TEST_CASE("a description that contradicts its row is noticed", "[grammar]") {
  CHECK(contradiction_of(described("GET @string [<value>]")) == "arity");
  CHECK(contradiction_of(described("GET <value>")) == "keys");
  CHECK(contradiction_of(described("HDEL @hash @hash...")) == "keys");
  CHECK(contradiction_of(described("ZUNION 1 @zset...")) == "keys");
  CHECK(contradiction_of(described("MNEME.WATCH @string")) == "clients have no such command");
}

TEST_CASE("the notation counts, repeats and joins parts", "[grammar]") {
  CHECK(words_of("A/B # (x <member>)... y") == Words{"A", "B", "2", "x", "m0", "x", "m1", "y"});
  CHECK(words_of("A ## (x y)... z..=") == Words{"A", "4", "x", "y", "x", "y", "z", "z"});
  CHECK(words_of("A x... # (| y...)") == Words{"A", "x", "x", "0"});
  CHECK(words_of("$p = { '$ ' '.a'... }\nA\n  [$p | b] ! no") == Words{"A", "$ .a.a"});
  CHECK(described("A,B ! not found ! busy").allows_error("ERR key not found"));
  CHECK_FALSE(described("A,B ! not found ! busy").allows_error("ERR syntax error"));
}

TEST_CASE("a broken description is refused with its line", "[grammar]") {
  for (const char* line : {"A (b", "A b]", "A <nothing>", "A @nothing", "A $nothing", "A 'b", "A #", "A { b", "$a b"}) {
    const auto parsed = parse_descriptions(line);
    REQUIRE_FALSE(parsed);
    CHECK(parsed.error().message.starts_with(line));
  }
}

TEST_CASE("greedy cases are each greed alone, and the pairs that can occur together", "[grammar]") {
  const Description description = described("A (<value> | <count>)");
  std::set<std::string> names;
  for (const GreedyCase& one : greedy_cases(description)) names.insert(one.name());
  CHECK(names == std::set<std::string>{"a: plain", "a: copies", "a: long <value>(4)", "a: extreme <count>(6)",
                                       "a: copies, long <value>(4)", "a: copies, extreme <count>(6)"});
}

TEST_CASE("a greedy request has the greeds of its case", "[grammar]") {
  const Description description = described("A @hash <member>...");
  const auto request = [&](std::string_view name, size_t reductions) {
    const std::vector<GreedyCase> cases = greedy_cases(description);
    const auto found = std::ranges::find(cases, name, &GreedyCase::name);
    REQUIRE(found != cases.end());
    return greedy_request(*found, Way::kAlone, 1, reductions).at(0);
  };
  const Words repeated = request("a: wide @hash(2), repeated <member>(3)", 0);
  CHECK(repeated[1] == "hash:wide:m0");
  CHECK(std::ranges::count(repeated, "m0") == 16'000);
  CHECK(request("a: varied <member>(3)", 1).back() == "m3999");
  const Words long_ones = request("a: repeated <member>(3), long <member>(4)", 0);
  CHECK(long_ones.size() > 3);
  CHECK(long_ones.back().size() > kLongBytes);
}
