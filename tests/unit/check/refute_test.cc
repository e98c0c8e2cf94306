#include "sim/check/refute.h"

#include <map>
#include <numeric>

#include "sim/check/brute_force.h"
#include "sim/check/report.h"
#include "tests/test.h"
#include "tests/unit/check/support.h"
#include "tests/unit/forms.h"

using namespace mneme;
using namespace mneme::check;

namespace {

std::optional<Refutation> refute_only_key(const History& history) {
  std::vector<OpId> ids(history.operations.size());
  std::iota(ids.begin(), ids.end(), 0);
  return refute({history.operations.data(), ids, &history.values, {&history.initial, 1}});
}

// Builds histories that no search can decide: thousands of operations are open at once.
struct Crowd {
  History h;
  KeyId k = h.key("k");
  std::vector<OpId> open;

  ValueId v(std::string_view text) { return h.value(text); }
  OpId did(const Operation& what, Reply reply = Reply::nothing()) {
    const OpId id = h.invoke(what);
    h.complete(id, reply);
    return id;
  }
  OpId read(std::string_view text) { return did(get(0, k), Reply::of(v(text))); }

  // Calls writes and swaps of the values 0 to 49, appends of "<0>", "<1>" and so on, or increments by 1.
  void call(Kind kind, uint32_t count = 5000) {
    for (uint32_t i = 0; i < count; ++i) {
      const ValueId value = v(std::to_string(i % 50));
      Operation op = i % 3 == 2 ? cas(i + 1, k, v(std::to_string(i % 47)), value) : set(i + 1, k, value);
      if (kind == Kind::kAppend) op = append(i + 1, k, v("<" + std::to_string(i) + ">"));
      if (kind == Kind::kIncr) op = incr(i + 1, k, 1);
      open.push_back(h.invoke(op));
    }
  }
  void finish() {
    for (const OpId id : open) h.complete(id, h.operations[id].kind == Kind::kCas ? Reply::yes() : Reply::nothing());
    open.clear();
  }

  void require_refuted(OpId failing, std::string_view reason) {
    finish();
    const Verdict verdict = check::check(h);
    REQUIRE(verdict.answer == Answer::kViolation);
    CHECK(verdict.steps == 0);
    CHECK(verdict.violation.failing == failing);
    CHECK(verdict.violation.core.operations.size() <= 4);
    CHECK(verdict.violation.core.confirmed);
    CHECK_THAT(account(h, verdict), Catch::Contains(std::string(reason)));
  }
};

}  // namespace

TEST_CASE("a value without a source is refuted among 5,000 concurrent writes", "[check][refute]") {
  Crowd c;
  c.call(Kind::kSet);
  const std::string_view no_use = "only operations that failed, came later or never applied write 99";
  SECTION("nobody writes the value") { c.require_refuted(c.read("99"), "no operation writes 99"); }
  SECTION("a cas expects the value") {
    c.require_refuted(c.did(cas(0, c.k, c.v("99"), c.v("1")), Reply::yes()), "no operation writes 99");
  }
  SECTION("a getset returns the value") {
    c.require_refuted(c.did(getset(0, c.k, c.v("1")), Reply::of(c.v("99"))), "no operation writes 99");
  }
  SECTION("the write is called after the read has returned") {
    const OpId read = c.read("99");
    c.did(set(0, c.k, c.v("99")));
    c.require_refuted(read, "99; 1 of 5002 on the key shows it");
  }
  SECTION("the write failed") {
    c.h.did_not_happen(c.h.invoke(set(0, c.k, c.v("99"))));
    c.require_refuted(c.read("99"), no_use);
  }
  SECTION("the only source is a cas that reports later that it did not swap") {
    const OpId swap = c.h.invoke(cas(9999, c.k, c.v("1"), c.v("99")));
    c.read("99");
    c.h.complete(swap, Reply::yes(false));
    c.require_refuted(swap, no_use);
  }
  SECTION("the sources are two cas that wait for each other") {
    c.h.invoke(cas(9998, c.k, c.v("98"), c.v("99")));
    c.h.invoke(cas(9999, c.k, c.v("99"), c.v("98")));
    c.require_refuted(c.read("99"), no_use);
  }
}

TEST_CASE("a stale read and a lost update are refuted among 5,000 concurrent writes", "[check][refute]") {
  Crowd c;
  c.call(Kind::kSet);
  c.did(set(0, c.k, c.v("old")));
  SECTION("the initial value is read after a write") {
    c.require_refuted(c.did(get(0, c.k), Reply::of(kAbsent)), "the key held old after every write of absent");
  }
  SECTION("a value is read after a later write") {
    c.did(set(0, c.k, c.v("new")));
    c.require_refuted(c.read("old"), "the key held new after every write of old had returned");
  }
  SECTION("a value is read after a read of another value") {
    c.read("7");
    c.require_refuted(c.read("old"), "the key held 7 after every write of old had returned");
  }
  SECTION("two concurrent cas replace a value that is written once") {
    const OpId second = c.h.invoke(cas(9999, c.k, c.v("old"), c.v("1")));
    c.did(cas(0, c.k, c.v("old"), c.v("2")), Reply::yes());
    c.h.complete(second, Reply::yes());
    c.require_refuted(second, "old is replaced more often than it is written");
  }
}

TEST_CASE("wrong values are refuted among 5,000 concurrent appends", "[check][refute]") {
  Crowd c;
  c.call(Kind::kAppend);
  SECTION("a piece that nobody appends") { c.require_refuted(c.read("<1><x><2>"), "no operations can make"); }
  SECTION("a piece twice") { c.require_refuted(c.read("<1><2><1>"), "contains <1> more often than it was appended"); }
  SECTION("a piece is lost") {
    c.did(append(0, c.k, c.v("<a>")));
    c.require_refuted(c.read("<1><2>"), "lacks an acknowledged append of <a>");
  }
  SECTION("a write is lost") {
    c.did(set(0, c.k, c.v("new")));
    c.require_refuted(c.read("<1><2>"), "the key held new after every write of absent");
  }
}

TEST_CASE("a sum out of bounds is refuted among 5,000 concurrent increments", "[check][refute]") {
  Crowd c;
  c.call(Kind::kIncr);
  c.did(incr(0, c.k, 10));
  c.require_refuted(c.read(GENERATE("9", "5011")), "the increments allow only values from 10 to 5010");
}

TEST_CASE("a key that is hard to search does not delay the refutation of a later key", "[check][refute]") {
  Crowd c;
  c.call(Kind::kAppend, 40);
  c.finish();
  c.did(append(0, c.k, c.v("x")), Reply::count(7));  // impossible, but only a search of all orders shows it
  c.k = c.h.key("later");
  c.call(Kind::kSet, 100);
  c.read("99");
  const Verdict verdict = check::check(c.h);
  CHECK(verdict.answer == Answer::kViolation);
  CHECK(verdict.steps < 2'000'000);
}

TEST_CASE("brute force confirms every refutation and its operations, and every rule occurs", "[check][fuzz][refute]") {
  std::map<std::string_view, uint64_t> rules = {
      {"no operation writes", 0}, {"no operations can make", 0}, {"only operations that", 0}, {"the key held", 0},
      {"is replaced", 0},         {"increments allow", 0},       {"the value contains", 0},   {"the value lacks", 0},
      {"no value of the key", 0}};
  for (uint64_t seed = 0; seed < 100'000; ++seed) {
    Dice dice(seed + 5'000'000);
    Recipe recipe = random_recipe(dice);
    recipe.unique |= dice.one_in(4);
    History history = random_history(dice, recipe);
    if (dice.one_in(4)) history.initial = history.value(dice.one_in(2) ? "" : dice.of(recipe.texts));
    if (Operation& op = history.operations[dice.below(history.operations.size())]; dice.one_in(3)) {
      // A value that is made of the history's values, as appends would make it.
      std::string text;
      for (uint64_t n = dice.below(4); n > 0; --n) {
        const ValueId fragment = dice.of(history.operations).a;
        if (fragment != kAnyValue) text += history.values.text(fragment);
      }
      if (op.reply == ReplyKind::kValue) op.reply_value = history.value(text);
    }
    const std::optional<Refutation> refutation = refute_only_key(history);
    if (!refutation) continue;
    for (auto& [words, count] : rules) count += refutation->reason.contains(words) ? 1 : 0;
    std::vector<Operation> part;
    for (const OpId id : refutation->ids) part.push_back(history.operations[id]);
    INFO("seed " << seed << ": " << refutation->reason << "\n" << show(history));
    REQUIRE(linearizable_by_brute_force(history.operations, history.values, {&history.initial, 1}) == false);
    REQUIRE(linearizable_by_brute_force(part, history.values, {&history.initial, 1}) == false);
  }
  for (const auto& [words, count] : rules) {
    INFO(words);
    CHECK(count >= 20);
  }
}

TEST_CASE("no long history that is linearizable by construction is refuted", "[check][fuzz][refute]") {
  for (uint64_t seed = 0; seed < quick_or_full(1000, 5000); ++seed) {
    Dice dice(seed + 6'000'000);
    Recipe recipe = random_recipe(dice);
    recipe.unique |= dice.one_in(4);
    recipe.operations = 20 + dice.below(150);
    recipe.clients = 1 + dice.below(20);
    recipe.lost_one_in = dice.below(3);
    recipe.spoil_one_in = 0;
    INFO("seed " << seed);
    REQUIRE_FALSE(refute_only_key(random_history(dice, recipe)));
  }
}
