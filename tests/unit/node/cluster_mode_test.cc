// Tests the replies that depend on whether a node has a shard map.
#include "core/protocol/reply_reader.h"
#include "tests/unit/node/one_server.h"
#include "tests/unit/shard/support.h"

using namespace mneme;
using namespace mneme::node;
using mneme::node::testing::Ask;
using mneme::node::testing::on_server;

namespace {

shard::Map led_map() {
  shard::Map map = shard::founded({.nodes = 3, .shards = 2});
  for (GroupId group : {GroupId(2), GroupId(3)}) {
    shard::Report report = shard::report_of(map, group);
    report.term = report.term.next();
    report.leader = NodeId(group.value - 1);
    REQUIRE(map.apply(report));
  }
  return map;
}

bool contains(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

}  // namespace

TEST_CASE("with a shard map a node replies like a node of Redis Cluster", "[node]") {
  const shard::Map map = led_map();
  on_server(&map, [](const Ask& ask) {
    for (const char* command : {"READONLY", "READWRITE", "ASKING"}) CHECK(ask({command}) == "+OK\r\n");
    CHECK(ask({"CLUSTER", "MYID"}) == "$40\r\n00000000000003e9000000000000000000000001\r\n");
    CHECK(contains(ask({"CLUSTER", "NODES"}),
                   "00000000000003e9000000000000000000000001 n1:2@1 myself,master - 0 0 1 "
                   "connected 0-8191\n"));
    CHECK(contains(ask({"CLUSTER", "INFO"}), "cluster_state:ok\r\n"));
    CHECK(ask({"CLUSTER", "SLOTS"}).starts_with("*2\r\n*5\r\n:0\r\n:8191\r\n"));
    CHECK(ask({"CLUSTER", "SHARDS"}).starts_with("*2\r\n%2\r\n"));
    CHECK(ask({"CLUSTER", "KEYSLOT", "foo"}) == ":12182\r\n");
    CHECK(ask({"SELECT", "0"}) == "+OK\r\n");
    CHECK(ask({"SELECT", "1"}) == "+OK\r\n");
    CHECK(contains(ask({"HELLO", "3"}), "$4\r\nmode\r\n$7\r\ncluster\r\n"));
    CHECK(contains(ask({"INFO"}), "redis_mode:cluster\r\n"));
    CHECK(contains(ask({"INFO", "cluster"}), "cluster_enabled:1\r\n"));
    CHECK(ask({"CLUSTER", "FAILOVER"}) == "-ERR topology is managed by consensus; use `mneme cluster ...`\r\n");
  });
}

TEST_CASE("without a shard map a node replies like a Redis server that is not in cluster mode", "[node]") {
  on_server(nullptr, [](const Ask& ask) {
    const std::string disabled = "-ERR This instance has cluster support disabled\r\n";
    for (const char* word : {"MYID", "NODES", "INFO", "SLOTS", "SHARDS"}) CHECK(ask({"CLUSTER", word}) == disabled);
    CHECK(ask({"ASKING"}) == disabled);
    for (const char* command : {"READONLY", "READWRITE"}) CHECK(ask({command}) == "+OK\r\n");  // as in Valkey
    CHECK(ask({"CLUSTER", "KEYSLOT", "foo"}) == ":12182\r\n");
    CHECK(ask({"SELECT", "1"}) == "+OK\r\n");
    CHECK(contains(ask({"HELLO", "3"}), "$4\r\nmode\r\n$10\r\nstandalone\r\n"));
    CHECK(contains(ask({"INFO"}), "redis_mode:standalone\r\n"));
    CHECK(contains(ask({"INFO", "cluster"}), "cluster_enabled:0\r\n"));
  });
}

TEST_CASE("a node that is configured for a cluster replies LOADING until it has a shard map", "[node]") {
  std::vector<Config> configs(3);
  configs[0].cluster = {{NodeId(1), {"n1", 1}}, {NodeId(2), {"n2", 1}}};
  configs[0].appear = "cluster";
  configs[1].join = {{"n1", 1}};
  configs[2].shards = 4;
  for (const Config& config : configs) {
    on_server(
        nullptr,
        [](const Ask& ask) {
          for (const char* word : {"MYID", "NODES", "INFO", "SLOTS", "SHARDS"})
            CHECK(ask({"CLUSTER", word}).starts_with("-LOADING "));
          CHECK(ask({"ASKING"}).starts_with("-LOADING "));
          CHECK(ask({"SELECT", "1"}) == "+OK\r\n");
          CHECK(contains(ask({"HELLO", "3"}), "$4\r\nmode\r\n$7\r\ncluster\r\n"));
          CHECK(contains(ask({"INFO"}), "redis_mode:cluster\r\n"));
          CHECK(contains(ask({"INFO", "cluster"}), "cluster_enabled:1\r\n"));
        },
        config);
  }
}
