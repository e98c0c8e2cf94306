// Tests transactions over several slots: a cluster with one data shard executes them. A larger one borrows their keys,
// or before cluster version 4 refuses each of them as a whole.
#include "core/store/sites.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

using Commands = std::vector<std::vector<std::string_view>>;

void with_one_shard(Config& config) { config.shards = 1; }

// Returns a reply as text: "OK 2" for the replies of a transaction, a number, or an error.
std::string text_of(const Reply& reply) {
  if (reply.kind == Reply::Kind::kInteger) return std::to_string(reply.integer);
  if (reply.kind != Reply::Kind::kArray) return reply.text;
  std::string text;
  for (const Reply& one : reply.elements)
    text += (text.empty() ? "" : " ") + (one.kind == Reply::Kind::kInteger ? std::to_string(one.integer) : one.text);
  return text;
}

std::string transact(ClientConnection& connection, const Commands& commands) {
  REQUIRE(connection.ask({"MULTI"})->text == "OK");
  for (const auto& command : commands) REQUIRE(connection.ask(command));
  return text_of(*connection.ask({"EXEC"}));
}

// Splits shard 2 between the slots of bar (5061) and foo (12182), and waits until all nodes know the new shard.
void split(Cluster& cluster) {
  CHECK(cluster.outcome(1, cluster.begin(1, {"MNEME.SPLIT", "2", "AT", "8192"})) == "done");
  REQUIRE(cluster.within(30, [&] {
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node)
      if (cluster.map(node)["shards"].size() != 3) return false;
    return true;
  }));
}

TEST_CASE("a numbered transaction that was executed before a split gets the same reply after it", "[node]") {
  Cluster cluster(with_one_shard);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection client = cluster.connect(1);
    const std::string session = std::to_string(client.ask({"SESSION", "OPEN"})->integer);
    const Commands both = {{"INCR", "foo"}, {"INCR", "bar"}};
    auto numbered = [&](uint64_t node, std::string_view number, const Commands& commands) {
      ClientConnection again = cluster.connect(node);
      REQUIRE(again.ask({"SESSION", "RESUME", session})->text == "OK");
      REQUIRE(again.ask({"SESSION", "SEQ", number})->text == "OK");
      return commands.size() == 1 ? text_of(*again.ask(commands[0])) : transact(again, commands);
    };
    CHECK(numbered(1, "1", both) == "1 1");
    CHECK(numbered(2, "2", {{"RENAME", "foo", "qux"}}) == "OK");
    CHECK(numbered(2, "3", {{"SET", "foo", "5"}, {"FLUSHALL"}, {"SET", "bar", "7"}}) == "OK OK OK");
    CHECK(numbered(3, "6", {{"DBSIZE"}}) == "1");
    split(cluster);
    for (uint64_t node = 1; node <= 4; ++node) {
      CHECK(numbered(node, "6", {{"DBSIZE"}}) == "1");
      CHECK(numbered(node, "1", both) == "1 1");
      CHECK(numbered(node, "2", {{"RENAME", "foo", "qux"}}) == "OK");
      CHECK(numbered(node, "3", {{"SET", "foo", "5"}, {"FLUSHALL"}, {"SET", "bar", "7"}}) == "OK OK OK");
      // These were not executed before the split. A loan executes them once, through whichever node is first.
      CHECK(numbered(node, "4", both) == "1 8");
      CHECK(numbered(node, "5", {{"RENAME", "bar", "foo"}}) == "OK");
    }
    CHECK(cluster.ask(1, {"DBSIZE"}).integer == 1);
    CHECK(cluster.ask(1, {"GET", "foo"}).text == "8");
  });
}

TEST_CASE("a forwarded transaction may reply with a list of pairs", "[node]") {
  Cluster cluster(with_one_shard);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection client = cluster.connect(4);  // has no replica
    REQUIRE(client.ask({"MULTI"}));
    REQUIRE(client.ask({"HSET", "h", "f", "v"}));
    REQUIRE(client.ask({"HRANDFIELD", "h", "1", "WITHVALUES"}));
    CHECK(text_of(client.ask({"EXEC"})->elements.at(1)) == "f v");
    CHECK(text_of(cluster.ask(4, {"HRANDFIELD", "h", "1", "WITHVALUES"})) == "f v");
  });
}

TEST_CASE("EXEC is refused if memory has run out since its commands were queued", "[node]") {
  Cluster cluster([](Config& config) {
    config.shards = 1;
    config.max_memory_bytes = size_t{1} << 30;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.ask(1, {"SESSION", "OPEN"}).integer > 0);  // sessions cannot be evicted
    cluster.sleep(1s);
    ClientConnection client = cluster.connect(1);
    REQUIRE(client.ask({"MULTI"})->text == "OK");
    CHECK(client.ask({"SET", "k", "v"})->text == "QUEUED");
    CHECK(cluster.ask(1, {"CONFIG", "SET", "maxmemory", "1"}).text == "OK");
    CHECK(client.ask({"EXEC"})->text ==
          "EXECABORT Transaction discarded because of: OOM command not allowed when used memory > 'maxmemory'.");
    CHECK(cluster.ask(1, {"CONFIG", "SET", "maxmemory", "0"}).text == "OK");
    CHECK(cluster.ask(1, {"EXISTS", "k"}).integer == 0);
  });
}

TEST_CASE("a command over shards does not keep meeting the locks of its own earlier attempts", "[node]") {
  Cluster cluster([](Config& config) {
    config.election_timeout = 10s;  // a slow return takes up to half of it
    config.request_timeout = 20s;
  });
  cluster.run([&] {
    cluster.sleep(30s);
    REQUIRE(cluster.serves());
    cluster.in_world([&] { cluster.machine(4).forced_sites().push_back(Site::kSlowCommit); });
    for (int round = 0; round < 4; ++round) {
      REQUIRE(cluster.ask(4, {"SUNIONSTORE", "a", "b"}).kind == Reply::Kind::kInteger);
      REQUIRE(cluster.ask(4, {"SUNIONSTORE", "c", "a", "b", "d"}).kind == Reply::Kind::kInteger);
    }
  });
}

}  // namespace

TEST_CASE("a transaction over two shards fetches long elements of a list only if it needs them", "[node]") {
  Cluster cluster(with_one_shard);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    split(cluster);
    ClientConnection client = cluster.connect(1);
    const std::string job(50'000, 'j');
    for (const std::string_view key : {"foo", "bar"}) REQUIRE(client.ask({"RPUSH", key, job, job})->integer == 2);
    CHECK(transact(client, {{"DEL", "foo"}, {"RPUSH", "foo", job}, {"LLEN", "bar"}}) == "1 1 2");
    CHECK(cluster.status(1)["loans"]["commits"] == 1);
    CHECK(cluster.status(1)["loans"]["fetched_bytes"] < 1000);
    CHECK(client.ask({"LMOVE", "bar", "foo", "LEFT", "RIGHT"})->text == job);
  });
}

TEST_CASE("requests whose clients have hung up do not keep the queue for shard locks full", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.in_world([&] { cluster.machine(4).forced_sites().push_back(Site::kSlowCommit); });
    for (int nth = 0; nth < 100; ++nth) REQUIRE(cluster.connect(4).send({"SWAPDB", "0", "1"}));
    cluster.sleep(1s);
    CHECK(cluster.ask(4, {"SWAPDB", "2", "3"}).text == "OK");
    CHECK(cluster.status(4)["loans"]["commits"] < 50);
  });
}
