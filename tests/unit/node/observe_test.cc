// Tests the metrics, SLOWLOG and LATENCY, and how a node reports a slow or full disk.
#include "core/base/alarm.h"
#include "core/service/admin/observe/metrics.h"
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

// A cluster with one shard whose metrics and log lines can be read.
class Observed final : public sim::Recorder {
 public:
  void run(const std::function<void()>& body) {
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node) cluster.config(node).server = &servers_.at(node);
    cluster.run([&] {
      REQUIRE(cluster.serves());
      body();
    });
  }
  std::string metrics(uint64_t node) { return metrics_text(*servers_.at(node)); }
  double metric(uint64_t node, const std::string& series) {
    const std::string text = metrics(node);
    const size_t at = text.find("\nmneme_" + series + ' ');
    REQUIRE(at != std::string::npos);
    return std::stod(text.substr(text.find(' ', at)));
  }
  ptrdiff_t logged(std::string_view text) const {
    return std::ranges::count_if(lines_, [&](const std::string& line) { return line.contains(text); });
  }
  sim::DiskFailures& disk(uint64_t node) { return cluster.machine(node).disk().failures; }

 private:
  void line(sim::WorldTime, uint32_t, env::Level level, std::string_view, std::string_view text) override {
    if (level >= env::Level::kNotice) lines_.emplace_back(text);
  }
  std::vector<std::string> lines_;
  std::array<Server*, Cluster::kNodes + 1> servers_{};

 public:
  Cluster cluster{one_data_shard, {}, this};
};

TEST_CASE("an alarm bounds the lines about a problem that lasts or flaps", "[observe]") {
  Alarm lasting, flapping;
  int reminders = 0, raised = 0, cleared = 0;
  for (Instant now; now < Instant() + 3min; now = now + 1s) {
    reminders += lasting.raise(now);
    raised += flapping.raise(now);
    cleared += flapping.clear();
  }
  CHECK(reminders == 3);
  CHECK(raised == 3 * Alarm::kBurst);
  CHECK(cleared == raised);
}

TEST_CASE("commands count once, queued ones only if they are executed", "[observe]") {
  Observed seen;
  seen.run([&] {
    Talker client(seen.cluster, 4);
    client.ask("SET k v;INCR k;INCR n;INCR n;MULTI;INCR n;EXEC;MULTI;INCR n;DISCARD;WATCH k;DEL k;MULTI;INCR n;EXEC");
    CHECK(seen.metric(4, R"(commands_total{command="incr"})") == 4);
    CHECK(seen.metric(4, R"(commands_total{command="exec"})") == 2);
    CHECK(seen.metric(4, R"(command_errors_total{command="incr"})") == 1);
    CHECK(seen.metric(4, R"(command_duration_seconds_bucket{command="incr",le="0.000025"})") == 0);
    CHECK(seen.metric(4, R"(command_duration_seconds_bucket{command="incr",le="10"})") == 4);
    CHECK(client.ask("CONFIG SET latency-tracking no;INCR n;INFO commandstats").contains("cmdstat_incr:calls=4,"));
    CHECK(!client.ask("INFO").contains("cmdstat_"));
    CHECK(!client.ask("CONFIG RESETSTAT;INFO all").contains("cmdstat_incr"));
  });
}

TEST_CASE("SLOWLOG has the costliest command of a slow batch, no blocked time and no password", "[observe]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker client(cluster, 4);
    client.ask("CONFIG SET slowlog-log-slower-than 1000000;LLEN q;SLOWLOG RESET");
    CHECK(client.ask("BLPOP q 5;SLOWLOG LEN") == "nil; 0");
    client.ask("CONFIG SET slowlog-log-slower-than 200");
    client.ask("MULTI;SET a 1;KEYS b*;GET a;EXEC");  // one batch, however the network cuts it
    CHECK(client.ask("SLOWLOG LEN") == "1");
    CHECK(client.ask("SLOWLOG GET").contains("[KEYS b*]"));
    client.ask("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 9");
    client.ask("AUTH hush;HELLO 2 AUTH u hush;ACL SETUSER u >hush;MULTI;CONFIG SET hz 10 requirepas hush;EXEC");
    const std::string log = client.ask("SLOWLOG GET -1");
    CHECK(log.contains("[CONFIG SET hz (redacted) (redacted) (redacted)]"));
    CHECK(log.contains("[AUTH (redacted)]"));
    CHECK(!log.contains("hush"));
    CHECK(client.ask("PING;PING;SLOWLOG LEN") == "PONG; PONG; 9");
  });
}

TEST_CASE("a hanging sync is reported while it hangs, and so is the recovery", "[observe]") {
  Observed seen;
  Cluster& cluster = seen.cluster;
  seen.run([&] {
    const uint64_t leader = leader_of_data(cluster), slow = leader % 3 + 1;
    Talker client(cluster, slow);
    client.ask("CONFIG SET latency-monitor-threshold 1000");
    cluster.sleep(5s);
    seen.disk(slow).hung = true;
    for (int i = 0; i < 3; ++i) REQUIRE(cluster.ask(leader, {"SET", "k", "v"}).text == "OK");
    cluster.sleep(20s);
    CHECK(seen.metric(slow, "wal_sync_pending_seconds") >= 20);
    CHECK(seen.metric(slow, "disk_slow") == 1);
    CHECK(seen.metric(leader, "disk_slow") == 0);
    CHECK(seen.metric(leader, fmt::format(R"(raft_follower_lag_entries{{peer="{}"}})", slow)) == 3);
    CHECK(cluster.status(slow)["slow_sync_ms"] >= 20'000);
    CHECK(client.ask("INFO storage").contains("disk_slow:1"));
    CHECK(seen.logged("slow disk: a sync of the log has not ended") == 1);
    seen.disk(slow).hung = false;
    cluster.sleep(5s);
    CHECK(cluster.status(slow)["disk_slow"] == true);
    CHECK(seen.metric(slow, "wal_slow_syncs_total") == 1);
    CHECK(cluster.ask(slow, {"LATENCY", "LATEST"}).elements.at(0).elements.at(2).integer >= 20'000);
    CHECK(cluster.ask(slow, {"LATENCY", "HISTORY", "aof-fsync-always"}).elements.size() == 1);
    CHECK(client.ask("LATENCY GRAPH aof-fsync-always").contains(" ms ####"));
    CHECK(client.ask("LATENCY DOCTOR").contains("The disk is slow"));
    CHECK(client.ask("LATENCY RESET;LATENCY LATEST") == "1; []");
    cluster.sleep(35s);
    CHECK(cluster.status(slow)["disk_slow"] == false);
    CHECK(seen.logged("slow disk") == 1);
    CHECK(seen.logged("no longer slow") == 1);
  });
}

TEST_CASE("a full disk is reported once, and so is its end", "[observe]") {
  Observed seen;
  seen.run([&] {
    seen.disk(3).space = seen.cluster.machine(3).disk().bytes_used();
    seen.cluster.sleep(20s);
    CHECK(seen.metric(3, "disk_full") == 1);
    CHECK(seen.metric(3, "disk_free_bytes") < seen.metric(3, "disk_needed_bytes"));
    CHECK(Talker(seen.cluster, 3).ask("INFO persistence").contains("aof_last_write_status:err"));
    seen.disk(3).space = UINT64_MAX;
    seen.cluster.sleep(5s);
    CHECK(seen.metric(3, "disk_full") == 0);
    CHECK(seen.logged("disk full") == 1);
    CHECK(seen.logged("room for writes again") == 1);
    for (const uint64_t node : {2, 3}) seen.disk(node).space = seen.cluster.machine(node).disk().bytes_used();
    seen.cluster.sleep(1s);
    CHECK(Talker(seen.cluster, 3).ask("SET k v;INFO commandstats").contains("rejected_calls=1"));
  });
}

TEST_CASE("a log without room is reported even if the disk claims free space", "[observe]") {
  Observed seen;
  seen.cluster.config(3).segment_bytes = 64 * limits::kKiB;
  seen.run([&] {
    seen.disk(3).full = true;
    for (int i = 0; i < 16; ++i) seen.cluster.ask(1, {"SET", "k", std::string(10'000, 'v')});
    seen.cluster.sleep(10s);
    CHECK(seen.cluster.status(3)["disk_full"] == true);
    CHECK(seen.logged("writes wait until there is room") == 1);
    seen.disk(3).full = false;
    seen.cluster.sleep(5s);
    CHECK(seen.cluster.status(3)["disk_full"] == false);
    CHECK(seen.logged("the log has room again") == 1);
  });
}

TEST_CASE("the metrics tell reads from the cache and from files apart", "[observe]") {
  Observed seen;
  seen.run([&] {
    const uint64_t leader = leader_of_data(seen.cluster);
    Talker client(seen.cluster, leader);
    for (int i = 0; i < 100; ++i) client.ask(fmt::format("SET k{0} {1};GET k{0}", i, std::string(10'000, 'v')));
    const double lookups = seen.metric(leader, "cache_lookups_total");
    CHECK(seen.metric(leader, "cache_misses_total") == 0);
    client.ask("CONFIG SET maxmemory 200kb");
    seen.cluster.sleep(10s);
    for (int i = 0; i < 100; ++i) client.ask(fmt::format("GET k{}", i));
    CHECK(seen.metric(leader, "cache_lookups_total") == lookups + 100);
    CHECK(seen.metric(leader, "cache_misses_total") >= 80);
    CHECK(seen.metric(leader, "checkpoint_duration_seconds_count") > 0);
    CHECK(seen.metric(leader, "keys") == 100);
  });
}

TEST_CASE("the metrics show commits and a failover, in fewer lines than there are shards", "[observe]") {
  Observed seen;
  Cluster& cluster = seen.cluster;
  for (uint64_t node : {1, 2, 3}) cluster.config(node).shards = 400;
  seen.run([&] {
    const uint64_t lost = leader_of_data(cluster), first = lost % 3 + 1, second = first % 3 + 1;
    const auto of_survivors = [&](const std::string& name) {
      return seen.metric(first, name) + seen.metric(second, name);
    };
    const double led = seen.metric(lost, "replicas_leading"), won = of_survivors("raft_elections_won_total");
    const double committed = seen.metric(first, "raft_committed_entries_total");
    REQUIRE(led > 0);
    CHECK(seen.metric(first, "shards_underreplicated") == 0);
    crash_node(cluster, lost);
    cluster.sleep(5s);
    CHECK(of_survivors("raft_elections_won_total") >= won + led);
    CHECK(of_survivors("replicas_leading") == 401);
    CHECK(seen.metric(first, "raft_committed_entries_total") >= committed + led);
    CHECK(seen.metric(first, "nodes_silent") == 1);
    CHECK(seen.metric(first, "shards_underreplicated") == 401);
    CHECK(std::ranges::count(seen.metrics(first), '\n') < 400);
    crash_node(cluster, second);
    cluster.sleep(5s);
    CHECK(seen.metric(first, "replicas_leaderless") == 401);
  });
}

}  // namespace
