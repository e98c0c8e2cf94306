// Tests the player of transcripts, and that the built-in ones leave out no command.
#include "sim/store/clients/transcript.h"

#include "core/base/text.h"
#include "core/service/admin/commands.h"
#include "sim/store/oracles/audit/monitor.h"
#include "sim/store/scripts/scripts.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::sim;

TEST_CASE("a pattern matches whole replies only", "[scenarios]") {
  CHECK(reply_matches(":1?", ":12"));
  CHECK_FALSE(reply_matches(":1?", ":123"));
  CHECK(reply_matches("[...'a' ...]", "['b' 'a' 'c']"));
  CHECK_FALSE(reply_matches("[...'a'...'b'...]", "['b' 'a']"));
  CHECK_FALSE(reply_matches("'a'...", "['a']"));
  CHECK_FALSE(reply_matches("ab...ba", "aba"));
  CHECK(reply_matches("+OK | -ERR ...", "-ERR no"));
  CHECK_FALSE(reply_matches("+OK | -ERR ...", "nil"));
}

TEST_CASE("a play tells a wrong reply from an interruption", "[scenarios]") {
  node::Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    auto played = [&](std::string_view lines, const PlayOptions& options) {
      auto connect = [&](size_t) { return RespConnection::open(cluster.env(), {"n1", 6399}, 10s); };
      return play(cluster.env(), connect, transcript_of(lines), options);
    };
    CHECK(played("INCRBY ~a 7 -> :=&\nAPPEND ~a &<2x> -> :4\nGET ~a -> '77xx'", {"t1", 10, true}).value() == 7);

    const Error wrong = played("SET ~a 1 -> +OK\nINCR ~a -> :3", {"t2"}).error();
    CHECK(wrong.code == ErrorCode::kCorrupt);
    CHECK(wrong.message == "INCR {t2}a got :2 instead of :3");
    CHECK(played("PING -> closed", {}).error().code == ErrorCode::kCorrupt);
    CHECK(played("RPUSH ~a <3..1:m#> -> :3\n@2 LRANGE ~a 0 -1 -> ['m3' <2..1:'m#'>]", {"t4"}).has_value());
    CHECK(played("ECHO a\\x20\\x00\\x7e -> '=&'\nECHO && -> 'a \\x00\\x7e&'", {.cut = 5}).has_value());
    CHECK(played("MULTI -> +OK\n@2 PING -> +PONG\nclose\nuntil INCR ~a -> :3", {"t5", 10}).has_value());
    CHECK(played("until PING -> +OK", {}).error().code == ErrorCode::kTimeout);

    for (const uint64_t node : {2, 3}) cluster.in_world([&] { cluster.machine(node).crash(CrashKind::kKill); });
    CHECK(played("GET ~a -> nil", {"t3"}).error().code == ErrorCode::kUnavailable);
  });
}

TEST_CASE("CONFIG GET takes classes of characters, and patterns with many stars", "[scenarios]") {
  std::string stars;
  for (int nth = 0; nth < 34; ++nth) stars += "*?";
  const Transcript transcript = transcript_of("CONFIG GET <1..5000:" + stars + "> [c-e]ataBases -> ['databases' '16']");
  node::Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    auto connect = [&](size_t) { return RespConnection::open(cluster.env(), {"n1", 6399}, 10s); };
    CHECK(play(cluster.env(), connect, transcript, {}).has_value());
  });
}

TEST_CASE("every command of a node occurs in a transcript", "[scenarios]") {
  // The replies to these depend on the cluster, so sim/store/oracles/audit/views.cc sends them.
  std::string requests =
      "\ncluster|info|\ncluster|myid|\ncluster|nodes|\ncluster|shards|\ncluster|slots|\nmneme.map|\nmneme.status|";
  for (const Script& script : built_in_scripts())
    for (const Transcript::Line& line : script.transcript.lines)
      for (const char c : "\n" + line.request + " ") requests += c == ' ' ? '|' : to_lower(c);
  for (const kv::CommandSpec* spec : node::commands().all()) {
    INFO("add " << spec->name << " to a file in sim/store/scripts/commands");
    CHECK((spec->is(kv::kInternal) || requests.contains(fmt::format("\n{}|", spec->name))));
  }
}

TEST_CASE("every command with sub-commands has the HELP that its errors suggest", "[scenarios]") {
  for (const kv::CommandSpec* spec : node::commands().all()) {
    INFO(spec->name);
    if (spec->is(kv::kContainer)) CHECK(node::commands().find(fmt::format("{}|help", spec->name)) != nullptr);
  }
}

TEST_CASE("the monitor refuses metrics that contradict themselves or an earlier scrape", "[scenarios]") {
  const std::string buckets =
      "# TYPE h histogram\nh_bucket{le=\"0.001\"} 1\nh_bucket{le=\"1\"} 3\nh_bucket{le=\"+Inf\"} 3\n";
  CHECK(parse_metrics(buckets + "h_sum 0.500000\nh_count 3\n").value().at("h_sum") == 500'000);
  CHECK_FALSE(parse_metrics(buckets + "h_sum 0.500000\nh_count 4\n"));
  CHECK_FALSE(parse_metrics(buckets + "h_sum 0.000500\nh_count 3\n"));
  CHECK_FALSE(parse_metrics(buckets + "h_sum 500.000000\nh_count 3\n"));
  CHECK(parse_metrics("# TYPE a gauge\na 1\n", {{"a", 2}}).has_value());
  CHECK_FALSE(parse_metrics("# TYPE a counter\na 1\n", {{"a", 2}}));
  CHECK_FALSE(parse_metrics("# TYPE a gauge\nb 1\n"));
}
