// Tests the checker and the readers on long history files whose verdicts are known.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "tests/test.h"
#include "tests/unit/check/recorded.h"

using namespace mneme;
using namespace mneme::check;

namespace {

void check_verdict(const History& history, bool linearizable) {
  for (Method method : {Method::kBoth, Method::kDepthFirst, Method::kFrontier}) {
    Verdict verdict = check::check(history, {.method = method, .refutations = method == Method::kBoth});
    REQUIRE(verdict.answer == (linearizable ? Answer::kLinearizable : Answer::kViolation));
    if (linearizable) {
      CHECK(replay(history, verdict.order));
    } else {
      CHECK(verdict.violation.core.operations.size() < history.operations.size() / 2);
    }
  }
}

// True if `write` has returned before `read`, and a further set has certainly replaced its value by then: that set
// lies between `read` and all operations that can have written the same value.
bool is_replaced_before(const History& history, const Operation& write, const Operation& read) {
  if (write.kind != Kind::kSet || write.key != read.key || write.ret > read.call) return false;
  Position last_return = 0;
  for (const Operation& op : history.operations) {
    const ValueId written = op.kind == Kind::kCas ? op.b : op.a;
    if (op.key == read.key && written == write.a && op.reply != ReplyKind::kNo && op.call < read.ret)
      last_return = std::max(last_return, op.ret);
  }
  return std::ranges::any_of(history.operations, [&](const Operation& op) {
    return op.kind == Kind::kSet && op.key == read.key && op.call > last_return && op.ret < read.call;
  });
}

// Lets the latest possible read return a replaced value, so the history is not linearizable. False: there is none.
bool make_a_read_stale(History& history) {
  for (size_t i = history.operations.size(); i-- > 0;) {
    Operation& read = history.operations[i];
    if (read.kind != Kind::kGet || read.outcome != Outcome::kOk) continue;
    for (size_t j = i; j-- > 0;) {
      if (!is_replaced_before(history, history.operations[j], read)) continue;
      read.reply_value = history.operations[j].a;
      return true;
    }
  }
  return false;
}

// Writes reads, writes and cas as the log of a Jepsen test. After a timeout, a client goes on as a new process.
std::string as_jepsen_log(const History& history, uint32_t clients) {
  auto text = [&](ValueId id) { return id == kAbsent ? "nil" : std::string(history.values.text(id)); };
  std::vector<std::string> lines(history.positions);
  std::vector<uint32_t> timeouts(clients);
  for (const Operation& op : history.operations) {
    const char* f = op.kind == Kind::kGet ? "read" : op.kind == Kind::kSet ? "write" : "cas";
    auto line = [&](std::string_view type, const std::string& value) {
      return fmt::format("INFO  jepsen.util - {}\t:{}\t:{}\t{}\n", op.client + clients * timeouts[op.client], type, f,
                         value);
    };
    const std::string argument = op.kind == Kind::kCas ? fmt::format("[{} {}]", text(op.a), text(op.b)) : text(op.a);
    lines[op.call] = line("invoke", argument);
    if (op.ret == kForever) {
      lines[op.call] += line(op.kind == Kind::kGet ? "fail" : "info", ":timed-out");
      ++timeouts[op.client];
    } else {
      lines[op.ret] =
          line(op.reply == ReplyKind::kNo ? "fail" : "ok", op.kind == Kind::kGet ? text(op.reply_value) : argument);
    }
  }
  return fmt::format("{}", fmt::join(lines, ""));
}

// Writes gets, puts and appends, all of which have returned, in the format kv.
std::string as_kv_log(const History& history) {
  auto text = [&](ValueId id) { return fmt::format("\"{}\"", id == kAbsent ? "" : history.values.text(id)); };
  std::vector<std::string> lines(history.positions);
  for (const Operation& op : history.operations) {
    const char* f = op.kind == Kind::kGet ? "get" : op.kind == Kind::kSet ? "put" : "append";
    auto line = [&](std::string_view type, const std::string& value) {
      return fmt::format("{{:process {}, :type :{}, :f :{}, :key \"{}\", :value {}}}\n", op.client, type, f, op.key,
                         value);
    };
    lines[op.call] = line("invoke", op.kind == Kind::kGet ? "nil" : text(op.a));
    lines[op.ret] = line("ok", text(op.kind == Kind::kGet ? op.reply_value : op.a));
  }
  return fmt::format("{}", fmt::join(lines, ""));
}

}  // namespace

TEST_CASE("every search method accepts generated Jepsen logs, and rejects them with a stale read", "[check][golden]") {
  const Recipe recipe{.kinds = {Kind::kGet, Kind::kSet, Kind::kCas},
                      .texts = {"0", "1", "2", "3", "4"},
                      .operations = 90,
                      .clients = 5,
                      .unknown_one_in = 8,
                      .lost_one_in = 2,
                      .spoil_one_in = 0};
  size_t stale = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    INFO("seed " << seed);
    Dice dice(seed);
    History history = random_history(dice, recipe);
    check_verdict(parse_jepsen(as_jepsen_log(history, recipe.clients)).value(), true);
    if (!make_a_read_stale(history)) continue;
    check_verdict(parse_jepsen(as_jepsen_log(history, recipe.clients)).value(), false);
    ++stale;
  }
  CHECK(stale >= 30);
}

TEST_CASE("every search method accepts generated kv logs, and rejects them with a stale read", "[check][golden]") {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    const Recipe recipe{.kinds = {Kind::kGet, Kind::kGet, Kind::kAppend, Kind::kAppend, Kind::kSet},
                        .operations = 400,
                        .clients = seed,
                        .unique = true,
                        .spoil_one_in = 0};
    Dice dice(seed);
    History history = random_history(dice, recipe, 10);
    check_verdict(parse_kv(as_kv_log(history)).value(), true);
    REQUIRE(make_a_read_stale(history));
    check_verdict(parse_kv(as_kv_log(history)).value(), false);
  }
}

TEST_CASE("stale_read.log is linearizable until its stale read returns", "[check][golden]") {
  constexpr size_t kLineOfStaleRead = 128;
  std::ifstream file(MNEME_SOURCE_DIR "/tests/golden/histories/stale_read.log");
  std::string text;
  std::string line;
  for (size_t number = 1; std::getline(file, line); ++number) {
    if (number == kLineOfStaleRead) check_verdict(parse_jepsen(text).value(), true);
    text += line + "\n";
  }
  check_verdict(parse_jepsen(text).value(), false);
}

TEST_CASE("every search method gives recorded histories of real systems their known verdicts", "[check][golden]") {
  const std::vector<Recorded> files = recorded_histories(MNEME_SOURCE_DIR "/../shared/histories");
  if (files.empty()) {
    WARN("skipped: ../shared/histories is missing; its files belong to other projects and are not in the repository");
    return;
  }
  REQUIRE(files.size() == 24);
  for (const Recorded& file : files) {
    INFO(file.name);
    check_verdict(file.history, file.linearizable);
  }
}
