// Counts the steps of typical requests on three simulated nodes, and compares them with tests/golden/request_costs.txt.
// MNEME_REWRITE_GOLDEN=1 writes that file instead; review the diff.
#include <fstream>
#include <sstream>

#include "core/node/node.h"
#include "core/service/server/server.h"
#include "tests/bench/application_loads.h"
#include "tests/bench/founded.h"
#include "tests/test.h"

using namespace mneme;

namespace {

struct StepCounts {
  uint64_t entries = 0;
  uint64_t syncs = 0;
  uint64_t messages = 0;
  uint64_t bytes = 0;
};

// Counts the frames that a node sends to others, except pings.
class PeerMeter final : public env::Network {
 public:
  PeerMeter(env::Network& below, StepCounts*& counts) : below_(below), counts_(counts) {}

  Result<std::unique_ptr<env::Listener>> listen(const env::Address& address) override { return below_.listen(address); }
  Result<std::unique_ptr<env::Stream>> connect(const env::Address& address) override {
    return std::make_unique<Stream>(TRY(below_.connect(address)), counts_);
  }

 private:
  struct Stream final : env::Stream {
    Stream(std::unique_ptr<env::Stream> inner, StepCounts*& counts) : below(std::move(inner)), counts(counts) {}
    Result<size_t> read(std::span<uint8_t> into) override { return below->read(into); }
    Result<size_t> write_some(ByteView data) override { return below->write_some(data); }
    Result<void> write(ByteView data) override {
      for (size_t at = 0, size = 0; counts != nullptr && at < data.size(); at += size) {
        size = protocol::kFrameHeaderBytes + load_le<uint32_t>(&data[at]);
        if (data[at + 4] == std::to_underlying(protocol::FrameType::kPing)) continue;
        ++counts->messages;
        counts->bytes += size;
      }
      return below->write(data);
    }
    void close() override { below->close(); }
    const env::Address& peer() const override { return below->peer(); }
    uint64_t id() const override { return below->id(); }

    std::unique_ptr<env::Stream> below;
    StepCounts*& counts;
  };

  env::Network& below_;
  StepCounts*& counts_;  // null during handshakes
};

class CostedCluster {
 public:
  explicit CostedCluster(uint32_t shards) : shards_(shards) {}

  std::string table() {
    world_.run([&] {
      for (uint32_t n = 1; n <= kNodes + 1; ++n)
        world_.add_machine(bench::host(n), {.disk = {.tail_ppm = 0}, .work_percent = 0});
      bench::found(world_,
                   {.cluster = ClusterId(1),
                    .cluster_version = kClusterVersion,
                    .replication_factor = kNodes,
                    .shards = shards_},
                   kNodes, kNodes);
      (void)fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
        for (uint32_t n = 1; n <= kNodes; ++n)
          world_.machine(n).boot(scope, [this, n](Env& env) { return run_node(env, n); }, [](const Result<void>&) {});
        world_.sleep_for(5 * bench::kSecond);
        (void)fiber::with_scope(world_.scheduler(), [&](fiber::Scope& clients) {
          world_.machine(kNodes + 1)
              .boot(
                  clients, [this](Env& env) { return run_clients(env); },
                  [this](const Result<void>& ended) { table_ += ended ? "" : ended.error().message; });
        });
        for (uint32_t n = 1; n <= kNodes; ++n) world_.machine(n).crash(sim::CrashKind::kKill);
      });
    });
    return table_;
  }

 private:
  static constexpr uint32_t kNodes = 3;
  static constexpr size_t kClients = 32;
  static constexpr uint64_t kKeys = 100;

  Result<void> run_node(Env& own, uint32_t n) {
    node::Config config{.id = NodeId(n), .listen = {bench::host(n), bench::kPort}};
    config.segment_bytes = 32 * limits::kMiB;
    config.secrets = {"secret"};
    config.server = &servers_[n - 1];
    PeerMeter meter(own.network, counting_);
    Env env{own.scheduler, own.clock, meter, own.disk, own.random, own.trace, own.tuning, own.workers};
    return node::run_node(env, config);
  }

  Result<void> exchange(size_t clients, const std::function<bench::RoundTrip(size_t)>& trip_of) {
    std::vector<bench::ReplyCounter> replies(clients);
    world_.machine(1).cpu().keep_busy_until(world_.now() +
                                            Duration(100us).count());  // The node then finds all requests at once.
    for (size_t client = 0; client < clients; ++client) {
      const bench::RoundTrip trip = trip_of(client);
      replies[client].expect(trip.commands);
      TRY(streams_[client]->write_some(as_bytes(trip.bytes)));
    }
    for (size_t client = 0; client < clients; ++client) {
      for (std::string bytes; !replies[client].is_done(); replies[client].take(std::exchange(bytes, {})))
        if (TRY(env::read_more(*streams_[client], bytes)) == 0) return fail(ErrorCode::kClosed, "closed");
      if (!replies[client].wrong_reply().empty()) return fail(ErrorCode::kInvalid, replies[client].wrong_reply());
    }
    return {};
  }

  StepCounts totals() const {
    StepCounts all = sent_;
    all.entries = servers_[0]->local.storage.activity.committed_entries;
    for (const node::Server* server : servers_) all.syncs += server->local.storage.activity.syncs.durations().count();
    return all;
  }

  // Takes the minimum of several rounds, because some have heartbeats, or teach the node about a script.
  Result<void> add_columns(Env& env, const bench::ApplicationLoad& load, size_t clients) {
    constexpr int kRounds = 9;
    StepCounts least{UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX};
    for (int round = 0; round < kRounds; ++round) {
      const StepCounts before = totals();
      for (size_t nth = 0; nth < load.round_trips; ++nth)
        TRY(exchange(clients, [&](size_t client) { return load.round_trip({client, kKeys}, nth); }));
      env.clock.sleep_for(env.scheduler, 7ms);
      for (const auto count : {&StepCounts::entries, &StepCounts::syncs, &StepCounts::messages, &StepCounts::bytes})
        least.*count = std::min(least.*count, totals().*count - before.*count);
    }
    table_ += fmt::format(" |{:8}{:6}{:9}{:6}", least.entries, least.syncs, least.messages, (least.bytes + 500) / 1000);
    return {};
  }

  Result<void> run_clients(Env& env) {
    while (streams_.size() < kClients) streams_.push_back(TRY(env.network.connect({bench::host(1), bench::kPort})));
    const fiber::Finally close(env.scheduler, [this] { streams_.clear(); });
    // Until the leaders have followed the clients.
    for (const Instant end = env.clock.now() + 20s; env.clock.now() < end; env.clock.sleep_for(env.scheduler, 100ms))
      TRY(exchange(kClients, [](size_t) { return bench::RoundTrip().add({"INCR", "n"}); }));
    TRY(exchange(1, [](size_t) { return bench::RoundTrip().add({"SCRIPT", "LOAD", bench::kReadingLua}); }));
    counting_ = &sent_;
    table_ = fmt::format("\n{0:21} | {1:28} | {2} clients at once\n{3:21}{4}{4}\n", fmt::format("--shards {}", shards_),
                         "1 client", kClients, "", " | entries syncs messages    kB");
    for (const bench::ApplicationLoad& load : bench::kApplicationLoads) {
      for (uint64_t key = 0; key < kKeys && load.stored_bytes > 0; ++key)
        TRY(exchange(1, [&](size_t) { return load.preparation(key); }));
      table_ += fmt::format("{:21}", load.name);
      for (const size_t clients : {size_t{1}, kClients}) {
        env.clock.sleep_for(env.scheduler, 5s);  // until all groups are quiescent
        TRY(add_columns(env, load, clients));
      }
      table_ += '\n';
    }
    return {};
  }

  const uint32_t shards_;
  sim::World world_{1, {.latency_base_ns = 1, .latency_tail_ppm = 0, .split_ppm = 0}, nullptr};
  std::array<node::Server*, kNodes> servers_{};
  std::vector<std::unique_ptr<env::Stream>> streams_;
  StepCounts sent_;
  StepCounts* counting_ = nullptr;
  std::string table_;
};

}  // namespace

TEST_CASE("typical requests cost what the golden file says", "[node][costs]") {
  const char* const path = MNEME_SOURCE_DIR "/tests/golden/request_costs.txt";
  std::string counted =
      "One request of each client, on three nodes: log entries, the syncs of all nodes, and the messages between\n"
      "nodes with their size. tests/unit/node/request_costs_test.cc writes this file.\n";
  for (const uint32_t shards : {1, 16}) counted += CostedCluster(shards).table();
  if (std::getenv("MNEME_REWRITE_GOLDEN") != nullptr) std::ofstream(path) << counted;
  std::ostringstream golden;
  golden << std::ifstream(path).rdbuf();
  CHECK(counted == golden.str());
}
