// Tests the limits on the descriptors and the memory that clients can take from a node.
#include "core/service/clients/buffers.h"
#include "core/service/frontend/connection.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

class FakeStream final : public env::Stream {
 public:
  Result<size_t> read(std::span<uint8_t>) override { return 0; }
  Result<void> write(ByteView) override { return {}; }
  Result<size_t> write_some(ByteView data) override { return data.size(); }
  void close() override { closed = true; }
  const env::Address& peer() const override { return peer_; }
  uint64_t id() const override { return 0; }
  bool closed = false;

 private:
  env::Address peer_;
};

std::string value_of(size_t bytes) { return std::string(bytes, 'v'); }

// Half of the margin that a node wants beside its reserve.
void leave_little_space(Cluster& cluster, uint64_t node) {
  sim::DiskState& disk = cluster.machine(node).disk();
  cluster.in_world([&] { disk.failures.space = disk.bytes_used() + limits::kMiB; });
}

// Sessions cannot be evicted, so from then on nodes 1 to 3 are out of memory with a tiny bound.
void open_session(Cluster& cluster) {
  REQUIRE(cluster.ask(1, {"SESSION", "OPEN"}).integer > 0);
  cluster.sleep(1s);
}

}  // namespace

TEST_CASE("above the limit for all buffers, the connection that has gone longest without progress is closed",
          "[node]") {
  Buffers buffers(100);
  FakeStream streams[3];
  Buffers::Share first(buffers, streams[0]);
  Buffers::Share second(buffers, streams[1]);
  Buffers::Share third(buffers, streams[2]);
  first.hold(40);
  second.hold(40);
  first.hold(50);  // counts as progress
  CHECK(buffers.bytes() == 90);
  third.hold(20);
  CHECK(streams[1].closed);
  CHECK(buffers.bytes() == 70);
  second.hold(90);  // bytes of a closed connection do not count
  CHECK(buffers.bytes() == 70);
  third.hold(0);
  first.hold(101);  // more than all connections together may hold
  CHECK(streams[0].closed);
  CHECK_FALSE(streams[2].closed);
  CHECK(buffers.bytes() == 0);
  CHECK(buffers.closed() == 2);
}

TEST_CASE("idle clients leave a node the descriptors that it needs for its files and for other nodes", "[node]") {
  constexpr size_t kPlaces = 20;
  Cluster cluster(
      [](Config& config) {
        config.segment_bytes = 64 * limits::kKiB;
        config.max_descriptors = limits::kOwnDescriptors + 4 * limits::kDescriptorsPerNode + kPlaces;
      },
      {.max_descriptors = limits::kOwnDescriptors + 4 * limits::kDescriptorsPerNode + kPlaces});
  cluster.run([&] {
    REQUIRE(cluster.serves());
    std::vector<std::unique_ptr<env::Stream>> idle;
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node)
      for (size_t i = 0; i < kPlaces + 100; ++i) {
        auto stream = cluster.env().network.connect({fmt::format("n{}", node), 6399});
        REQUIRE(stream);
        idle.push_back(std::move(*stream));
      }
    cluster.sleep(3s);
    const auto refused = cluster.try_to_ask(1, {"PING"});
    REQUIRE(refused);
    CHECK(refused->text == "ERR max number of clients reached");
    // Node 2 restarts and connects to the others, although clients have taken all their places. Each node needs new log
    // segments.
    cluster.in_world([&] { cluster.machine(2).crash(sim::CrashKind::kKill); });
    cluster.sleep(100ms);
    cluster.in_world([&] { cluster.boot(2); });
    const std::string value = value_of(10'000);
    REQUIRE(cluster.within(30, [&] {
      const auto reply = cluster.try_to_ask(2, {"SET", "k", value});  // refused until the node listens again
      return reply && reply->text == "OK";
    }));
    for (int i = 0; i < 100; ++i) CHECK(cluster.ask(2, {"SET", "k", value}).text == "OK");
    idle.clear();
    CHECK(cluster.within(10, [&] { return cluster.ask(1, {"PING"}).text == "PONG"; }));
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node) CHECK(cluster.machine(node).refused_files() == 0);
  });
}

TEST_CASE("a node without peers refuses writes and EXEC soon after its disk has become nearly full", "[node]") {
  Cluster cluster([&](Config& config) {
    if (!config.join.empty()) {
      config.id = NodeId(1);  // node 4 is a cluster by itself
      config.join.clear();
    }
  });
  cluster.run([&] {
    REQUIRE(cluster.within(10, [&] {
      const auto reply = cluster.try_to_ask(4, {"SET", "k", "v"});
      return reply && reply->text == "OK";
    }));
    ClientConnection client = cluster.connect(4);
    REQUIRE(client.ask({"MULTI"})->text == "OK");
    CHECK(client.ask({"SET", "k", "w"})->text == "QUEUED");
    leave_little_space(cluster, 4);
    cluster.sleep(110ms);
    CHECK(client.ask({"EXEC"})->text.starts_with("EXECABORT Transaction discarded because of: OOM disk full"));
    CHECK(client.ask({"SET", "k", "w"})->text.starts_with("OOM disk full"));
  });
}

TEST_CASE("CONFIG SET maxmemory accepts units, and a lower bound holds for the next command", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection client = cluster.connect(1);
    for (const auto& [text, bytes] : {std::pair{"512mb", "536870912"},
                                      {"2G", "2000000000"},
                                      {"512Mi", "536870912"},
                                      {"1GB", "1073741824"},
                                      {"900000000", "900000000"}}) {
      CHECK(client.ask({"CONFIG", "SET", "maxmemory", text})->text == "OK");
      CHECK(client.ask({"CONFIG", "GET", "maxmemory"})->elements.at(1).text == bytes);
    }
    CHECK(client.ask({"CONFIG", "SET", "maxmemory", "1x"})->text.ends_with("argument must be a memory value"));
    CHECK(client.ask({"SET", "k", "v"})->text == "OK");
    CHECK(client.ask({"CONFIG", "SET", "maxmemory", "1"})->text == "OK");
    CHECK(client.ask({"SET", "k", "v"})->text == "OK");  // keys can be evicted
    CHECK(client.ask({"CONFIG", "SET", "maxmemory", "1GB"})->text == "OK");
    open_session(cluster);
    CHECK(client.ask({"CONFIG", "SET", "maxmemory", "1"})->text == "OK");
    CHECK(client.ask({"SET", "k", "v"})->text.starts_with("OOM "));
  });
}

TEST_CASE("writes are refused while a voter lacks memory or a majority lacks disk space, reads and deletions are not",
          "[node]") {
  const bool is_disk = GENERATE(false, true);
  INFO("disk: " << is_disk);
  Cluster cluster;
  const auto set_full = [&](bool is_full) {
    if (!is_disk)
      CHECK(cluster.ask(3, {"CONFIG", "SET", "maxmemory", is_full ? "1" : "1GB"}).text == "OK");
    else if (is_full)
      leave_little_space(cluster, 3);
    else
      cluster.in_world([&] { cluster.machine(3).disk().failures.space = UINT64_MAX; });
  };
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.ask(1, {"SET", "k", "v"}).text == "OK");
    open_session(cluster);
    if (is_disk) {
      leave_little_space(cluster, 2);
      cluster.sleep(1s);
      for (uint64_t node : {1, 2, 3, 4}) CHECK(cluster.ask(node, {"SET", "k", "v"}).text == "OK");
    }
    set_full(true);
    const std::string_view refusal =
        is_disk ? "OOM disk full: a node of this shard is nearly out of space; reads and deletions still work"
                : "OOM command not allowed when used memory > 'maxmemory'.";
    for (uint64_t node : {1, 2, 3, 4})
      CHECK(cluster.within(5, [&] { return cluster.ask(node, {"SET", "k", "w"}).text == refusal; }));
    CHECK(cluster.ask(1, {"MSET", "k", "w", "other", "w"}).text == refusal);
    CHECK(cluster.status(3)[is_disk ? "disk_full" : "full"] == true);
    CHECK(cluster.status(1)[is_disk ? "disk_full" : "full"] == false);
    CHECK(cluster.ask(1, {"GET", "k"}).kind == Reply::Kind::kBulk);
    CHECK(cluster.ask(1, {"DEL", "k"}).integer == 1);
    set_full(false);
    CHECK(cluster.within(5, [&] { return cluster.ask(1, {"SET", "k", "w"}).text == "OK"; }));
    // A full node that is down does not prevent writes, but neither does it make a majority with room.
    set_full(true);
    CHECK(cluster.within(5, [&] { return cluster.ask(1, {"SET", "k", "w"}).text == refusal; }));
    cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kPowerLoss); });
    if (is_disk) {
      cluster.sleep(5s);
      CHECK(cluster.ask(1, {"SET", "k", "w"}).text == refusal);
      cluster.in_world([&] { cluster.machine(2).disk().failures.space = UINT64_MAX; });
    }
    CHECK(cluster.within(20, [&] { return cluster.ask(1, {"SET", "k", "w"}).text == "OK"; }));
  });
}
