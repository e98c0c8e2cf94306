// Gives the judges of races histories that one Redis can have, and ones that it cannot.
#include "sim/store/clients/races/order.h"

#include "sim/store/clients/races/rights.h"
#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;
using namespace mneme::sim::races;

namespace {

constexpr std::string_view kOk = "+OK\r\n";
constexpr std::string_view kNull = "$-1\r\n";
constexpr std::string_view kOne = "$1\r\n1\r\n";

// Unless the times are given, all units are under way at once.
Unit answered(size_t connection, const Words& command, std::string_view reply, uint64_t called = 1,
              uint64_t returned = 100) {
  return {.commands = {{command, 0}},
          .connection = connection,
          .called = called,
          .returned = returned,
          .outcome = ClientOutcome::kOk,
          .replies = {protocol::parse_reply(reply).value()}};
}

Unit lost(const Words& command) { return {.commands = {{command, 0}}, .connection = 9}; }

Verdict verdict_on(const History& history) {
  Verdict verdict;
  testing::OneMachine one;
  one.run([&] {
    REQUIRE(one.process([&](Env& env) -> Result<void> {
      verdict = find_order(history, env);
      return {};
    }));
  });
  return verdict;
}

bool is_possible(const History& history) {
  const Verdict verdict = verdict_on(history);
  REQUIRE(verdict.kind != Verdict::Kind::kUndecided);
  return verdict.kind == Verdict::Kind::kSequential;
}

bool is_possible(std::initializer_list<Unit> units) { return is_possible(History{.units = units}); }

}  // namespace

TEST_CASE("of two crossed pipelines, at least one sees the other's write", "[races]") {
  const auto with_reads = [](std::string_view first, std::string_view second) {
    return is_possible({answered(0, {"SET", "x", "1"}, kOk), answered(0, {"GET", "y"}, first),
                        answered(1, {"SET", "y", "1"}, kOk), answered(1, {"GET", "x"}, second)});
  };
  CHECK(with_reads(kOne, kOne));
  CHECK(with_reads(kNull, kOne));
  CHECK_FALSE(with_reads(kNull, kNull));
}

TEST_CASE("a read sees each write that has returned before its call", "[races]") {
  CHECK(is_possible({answered(0, {"SET", "x", "1"}, kOk, 1, 3), answered(1, {"GET", "x"}, kNull, 2, 4)}));
  const Verdict verdict =
      verdict_on({.units = {answered(0, {"SET", "x", "1"}, kOk, 1, 2), answered(1, {"GET", "x"}, kNull, 3, 4)}});
  CHECK(verdict.kind == Verdict::Kind::kNoOrder);
  CHECK(verdict.reason == "GET x -> null\nthe reference has \"1\"");
}

TEST_CASE("a later read decides the order of two writes", "[races]") {
  const auto with_read = [](std::string_view value) {
    return is_possible({answered(0, {"SET", "x", "1"}, kOk, 1, 3), answered(1, {"SET", "x", "2"}, kOk, 2, 4),
                        answered(2, {"GET", "x"}, value, 5, 6)});
  };
  CHECK(with_read(kOne));
  CHECK(with_read("$1\r\n2\r\n"));
  CHECK_FALSE(with_read("$1\r\n3\r\n"));
}

TEST_CASE("a unit without an outcome has all of its effects or none", "[races]") {
  for (const auto& [count, is_right] : {std::pair{":0\r\n", true}, {":1\r\n", false}, {":2\r\n", true}})
    CHECK(is_possible({lost({"MSET", "x", "1", "y", "1"}), answered(1, {"DBSIZE"}, count)}) == is_right);
}

TEST_CASE("the reference follows SPOP, but only to a member of the set", "[races]") {
  const auto with_replies = [](std::string_view taken, std::string_view has_one) {
    return is_possible({answered(0, {"SADD", "s", "1", "2"}, ":2\r\n"), answered(0, {"SPOP", "s"}, taken),
                        answered(0, {"SISMEMBER", "s", "1"}, has_one)});
  };
  CHECK(with_replies(kOne, ":0\r\n"));
  CHECK(with_replies("$1\r\n2\r\n", ":1\r\n"));
  CHECK_FALSE(with_replies(kOne, ":1\r\n"));
  CHECK_FALSE(with_replies("$1\r\n3\r\n", ":1\r\n"));
}

TEST_CASE("a history is undecided if it may rest on an SPOP without an outcome", "[races]") {
  const History history{
      .units = {answered(0, {"SADD", "s", "1"}, ":1\r\n"), lost({"SPOP", "s"}), answered(0, {"SCARD", "s"}, ":7\r\n")}};
  CHECK(verdict_on(history).kind == Verdict::Kind::kUndecided);
}

TEST_CASE("a key with a brief time to live vanishes once, and in time", "[races]") {
  const auto with_reads = [](std::string_view first, std::string_view second, bool is_late = false) {
    History history{.units = {answered(0, {"SET", "x", "1", "PX", "5"}, kOk), answered(0, {"GET", "x"}, first),
                              answered(0, {"GET", "x"}, second)},
                    .brief_keys = {"x"},
                    .databases = {0}};
    history.units[2].is_after_brief_lives = is_late;
    return is_possible(history);
  };
  CHECK(with_reads(kOne, kOne));
  CHECK(with_reads(kOne, kNull, /*is_late=*/true));
  CHECK_FALSE(with_reads(kNull, kOne));
  CHECK_FALSE(with_reads(kOne, kOne, /*is_late=*/true));
}

TEST_CASE("a transaction is not executed after a change of its watched key", "[races]") {
  const auto with_write_to = [](const char* key) {
    Unit transaction = answered(0, {"INCR", "n"}, ":1\r\n", 5, 6);
    transaction.way = Way::kTransaction;
    transaction.watch = 0;
    return is_possible(
        {answered(0, {"WATCH", "x"}, kOk, 1, 2), answered(1, {"SET", key, "1"}, kOk, 3, 4), transaction});
  };
  CHECK(with_write_to("y"));
  CHECK_FALSE(with_write_to("x"));
}

TEST_CASE("a search has the page that its offset names", "[races]") {
  const auto with_hit = [](const std::string& key) {
    return is_possible({answered(0, {"FT.CREATE", "i", "SCHEMA", "n", "NUMERIC"}, kOk),
                        answered(0, {"HSET", "a", "n", "2"}, ":1\r\n"), answered(0, {"HSET", "b", "n", "1"}, ":1\r\n"),
                        answered(0, {"FT.SEARCH", "i", "*", "NOCONTENT", "SORTBY", "n", "LIMIT", "1", "1"},
                                 "*2\r\n:2\r\n$1\r\n" + key + "\r\n")});
  };
  CHECK(with_hit("a"));
  CHECK_FALSE(with_hit("b"));
}

TEST_CASE("a revocation holds after its reply, and not before its call", "[races]") {
  const auto is_right = [](uint64_t called, bool is_denied, bool has_one_node = true) {
    Unit write = answered(1, {"SET", "x", "1"}, kOk, called, called + 1);
    write.is_limited = true;
    write.was_denied = is_denied;
    if (is_denied) write.outcome = ClientOutcome::kFailed;
    const History history{.units = {answered(0, {"ACL", "SETUSER", "u", "-@write"}, kOk, 10, 20), write}};
    return !judge_rights(history, "u", has_one_node);
  };
  CHECK(is_right(5, false));
  CHECK_FALSE(is_right(5, true));
  CHECK(is_right(15, false));
  CHECK(is_right(15, true));
  CHECK(is_right(25, true));
  CHECK_FALSE(is_right(25, false));
  CHECK(is_right(25, false, /*has_one_node=*/false));
}
