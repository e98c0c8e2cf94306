#include "sim/store/scripts/scripts.h"

#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme::sim;

namespace {

std::string violation_in(const std::string& lines) {
  const auto finding = play_script({"a.txt", "a script", transcript_of(lines, 1)}, 1).finding;
  return finding ? finding->summary : "";
}

}  // namespace

TEST_CASE("a script fails at a step whose claim is wrong") {
  for (const std::string step :
       {"ask 1 GET a -> '1'", "await 1 GET a -> '1'", "logs 1 no line", "omits 1 ...founded", "has 1 no file",
        "lacks 1 map", "start 1 --id 1 -> ...", "start 1 --id 2 -> busy...", "start 1 --no flag", "held 1", "serves 2",
        "dance 1", "tune 1 nothing", "within 1 records 0", "price 1 lua 7"})
    REQUIRE(violation_in("do start 1\ndo serves 1\ndo " + step).contains("line 3: at `" + step + "`"));
}

TEST_CASE("a script fails if a node ends or loses keys") {
  REQUIRE(violation_in("do start 1 --listen n2\nsleep 100").contains("n1 has ended with invalid"));
  REQUIRE(violation_in("do serves 1\nFLUSHALL -> +OK\ndo serves 1").contains("got :2 instead of :4"));
}

TEST_CASE("a script keeps its connections over steps, and fails at a wrong reply or step") {
  const std::string begun = "do start 1\ndo serves 1\nMULTI -> +OK\ndo serves 1\n";
  REQUIRE(violation_in(begun + "EXEC -> []").empty());
  REQUIRE(violation_in(begun + "EXEC -> nil").contains("line 5: EXEC got [] instead of nil"));
  REQUIRE(violation_in(begun + "do shows 1 mneme_keys 5").contains("shows no such metric"));
}

TEST_CASE("a seed plays scripts only if an option asks for them, and then repeats them") {
  for (uint64_t seed = 1; seed <= 52; ++seed) {
    const Options drawn = KvOptions().expand(Fate(seed)).value();
    REQUIRE(play_asked_scripts(drawn, seed).trace_hash == 0);
    REQUIRE(drawn[KvOption::transcripts] == 0);
  }
  for (const KvOption option : {KvOption::procedures, KvOption::audit_commands, KvOption::audit_limits}) {
    Options options = KvOptions().expand(Fate(1)).value();
    options.fix(option, 1);
    const ScriptOutcome outcome = play_asked_scripts(options, 8);
    REQUIRE((outcome.trace_hash != 0 && !outcome.finding));
    REQUIRE(outcome.trace_hash == play_asked_scripts(options, 8).trace_hash);
  }
}
