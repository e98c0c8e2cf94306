// Tests that clients which write a whole request before they read get an error that names the limit.
#include "core/service/frontend/linger.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

// Writes `bytes` to node 1, and returns all that the node sends until it closes the connection.
std::string answer_to(Cluster& cluster, const std::string& bytes) {
  const auto stream = cluster.env().network.connect({"n1", 6399}).value();
  REQUIRE(stream->write(as_bytes(bytes)));
  std::string answer;
  while (env::read_more(*stream, answer).value_or(0) != 0) {
  }
  return answer;
}

TEST_CASE("an oversized command gets an error, aborts a transaction, and leaves the connection usable", "[node]") {
  Cluster cluster([](Config& config) {
    config.max_buffered_bytes = limits::kMiB;
    config.max_memory_bytes = 128 * limits::kMiB;  // too little for requests beyond one entry
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection client = cluster.connect(1);
    const std::string value(20 * limits::kMiB, 'v');
    CHECK(client.ask({"SET", "k", value}).value().text.ends_with("of 8388608 bytes"));
    CHECK(client.ask({"MULTI"}).value().text == "OK");
    CHECK(client.ask({"SET", "k", "v"}).value().text == "QUEUED");
    CHECK(client.ask(std::vector<std::string_view>(100'000, "DEL")).value().text.ends_with("of 65536 arguments"));
    // More than all connections together may buffer.
    for (int i = 0; i < 20; ++i) CHECK(client.ask({"SET", "k", value.substr(0, 100'000)}).value().text == "QUEUED");
    CHECK(client.ask({"EXEC"}).value().text.starts_with("EXECABORT "));
    CHECK(client.ask({"EXISTS", "k"}).value().integer == 0);
  });
}

TEST_CASE("an oversized command uses up its sequence number", "[node]") {
  Cluster cluster([](Config& config) { config.max_memory_bytes = 128 * limits::kMiB; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection client = cluster.connect(1);
    const std::string session = std::to_string(client.ask({"SESSION", "OPEN"})->integer);
    REQUIRE(client.ask({"SESSION", "RESUME", session})->text == "OK");
    for (const int64_t expected : {1, 2}) {
      REQUIRE(client.ask({"SESSION", "SEQ", "1"})->text == "OK");
      CHECK(client.ask(std::vector<std::string_view>(100'000, "DEL")).value().kind == Reply::Kind::kError);
      CHECK(client.ask({"INCR", "n"}).value().integer == expected);
    }
  });
}

TEST_CASE("a client can finish writing after an error that ends the connection", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const std::string rest(4 * limits::kMiB, 'v');
    CHECK(answer_to(cluster, "SET k " + rest + "\r\n") == "-ERR Protocol error: too big inline request\r\n");
    CHECK(answer_to(cluster, "\x01\x40\x01\x01" + rest).contains("below 16 MiB"));
    REQUIRE(cluster.ask(1, {"CONFIG", "SET", "requirepass", "secret"}).text == "OK");
    CHECK(answer_to(cluster, "*1\r\n$4194304\r\n" + rest) == "-ERR Protocol error: unauthenticated bulk length\r\n");
    CHECK(answer_to(cluster, std::string("\0\x40\0\0", 4) + rest).contains("the limit is 16384 bytes"));
  });
}

TEST_CASE("a client that never stops writing after a protocol error is disconnected", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const auto stream = cluster.env().network.connect({"n1", 6399}).value();
    const Instant end = cluster.now() + kMaxLinger + 1s;
    while (cluster.now() < end && stream->write(as_bytes("*x\r\n"))) cluster.sleep(100ms);
    CHECK(cluster.now() < end);
  });
}

}  // namespace
