// Simulates the load of `script/bench nodes` on a cluster of any size, with a core for each node. capacity.py runs it.
//
//   usage: bench_capacity NODES SHARDS plain|slots SET_ROUNDS GET_ROUNDS COST COST COST COST
//
// Each node has 16 connections with pipelines of 16. The costs are the nanoseconds that a node is busy for one unit of
// each Count. Prints one line of JSON: for SET and GET, the counts of the busiest node for one command of the cluster.
// With `slots`, a pipeline stays in one shard that its node leads, as those of `redis-benchmark --cluster` do.
#include <algorithm>
#include <array>
#include <cstdlib>
#include <deque>
#include <map>
#include <nlohmann/json.hpp>
#include <numeric>
#include <vector>

#include "core/base/hash.h"
#include "core/node/node.h"
#include "core/service/server/server.h"
#include "tests/bench/founded.h"

using namespace mneme;
using namespace mneme::bench;

namespace {

constexpr int64_t kConnections = 16;
constexpr int64_t kPipeline = 16;
constexpr uint64_t kKeys = 200'000;
constexpr size_t kValueBytes = 100;
constexpr sim::WorldTime kUntilBalanced = 20 * kSecond;

enum Count : uint8_t { kCalls, kClientBytes, kPeerBytes, kAppliedBytes, kCounts };  // calls: reads, writes and syncs
using Counts = std::array<double, kCounts>;
using KeysByShard = std::map<uint64_t, std::vector<std::string>>;

// The network of one node. Counts what the node does, and keeps its machine busy for that time once its ready fibers
// have run. Charging after each fiber would make the world search among thousands of waiting ones.
class Meter final : public env::Network, sim::Event {
 public:
  Meter(sim::Machine& machine, const Counts& costs)
      : Event(sim::EventKind::kTimer, 0), machine_(machine), costs_(costs) {}

  Result<std::unique_ptr<env::Listener>> listen(const env::Address& address) override {
    return std::make_unique<Listener>(*this, TRY(below().listen(address)));
  }
  Result<std::unique_ptr<env::Stream>> connect(const env::Address& address) override {
    return std::make_unique<Stream>(*this, TRY(below().connect(address)));
  }
  double busy_ns() const { return std::inner_product(counts.begin(), counts.end(), costs_.begin(), 0.0); }

  Counts counts{};
  node::Server* server = nullptr;

 private:
  struct Stream final : env::Stream {
    Stream(Meter& owner, std::unique_ptr<env::Stream> inner) : meter(owner), below(std::move(inner)) {}
    Result<size_t> read(std::span<uint8_t> into) override { return charge(TRY(below->read(into))); }
    Result<size_t> write_some(ByteView data) override { return charge(TRY(below->write_some(data))); }
    Result<void> write(ByteView data) override {
      charge(data.size());
      return below->write(data);
    }
    void close() override { below->close(); }
    const env::Address& peer() const override { return below->peer(); }
    uint64_t id() const override { return below->id(); }
    size_t charge(size_t bytes) {
      meter.charge(peer().host.starts_with('c') ? kClientBytes : kPeerBytes, bytes);
      return bytes;
    }

    Meter& meter;
    std::unique_ptr<env::Stream> below;
  };
  struct Listener final : env::Listener {
    Listener(Meter& owner, std::unique_ptr<env::Listener> inner) : meter(owner), below(std::move(inner)) {}
    Result<std::unique_ptr<env::Stream>> accept() override {
      return std::make_unique<Stream>(meter, TRY(below->accept()));
    }
    const env::Address& address() const override { return below->address(); }

    Meter& meter;
    std::unique_ptr<env::Listener> below;
  };

  env::Network& below() { return *machine_.process()->network; }
  void charge(Count kind, size_t bytes) {
    if (server == nullptr) return;
    const double before = busy_ns();
    const uint64_t syncs = server->local.storage.activity.syncs.durations().count();
    const uint64_t applied = server->local.storage.cache->counts.applied_bytes;
    counts[kind] += static_cast<double>(bytes);
    counts[kCalls] += static_cast<double>(1 + syncs - std::exchange(syncs_, syncs));
    counts[kAppliedBytes] += static_cast<double>(applied - std::exchange(applied_, applied));
    unpaid_ns_ += static_cast<int64_t>(busy_ns() - before);
    if (!scheduled()) machine_.world().events().schedule(*this, machine_.world().now());
  }
  void happen() override { machine_.cpu().work(std::exchange(unpaid_ns_, 0)); }

  sim::Machine& machine_;
  const Counts& costs_;
  int64_t unpaid_ns_ = 0;
  uint64_t syncs_ = 0;
  uint64_t applied_ = 0;
};

class Trial {
 public:
  Trial(int64_t nodes, uint32_t shards, bool knows_slots, const Counts& costs)
      : nodes_(nodes), shards_(shards), knows_slots_(knows_slots), costs_(costs) {}

  nlohmann::json run(int64_t set_rounds, int64_t get_rounds) {
    nlohmann::json out;
    world_.run([&] {
      for (int64_t n = 1; n <= nodes_; ++n)
        meters_.emplace_back(world_.add_machine(host(n), {.work_percent = 0}), costs_);
      for (int64_t n = 1; n <= nodes_; ++n) world_.add_machine(fmt::format("c{}", n), {});
      const auto copies = static_cast<uint32_t>(std::min<int64_t>(nodes_, 3));
      found(world_,
            {.cluster = ClusterId(77),
             .cluster_version = node::Config().cluster_version,
             .replication_factor = copies,
             .shards = shards_},
            nodes_, nodes_);
      CHECK(fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
              for (int64_t n = 1; n <= nodes_; ++n) boot(scope, n);
              world_.sleep_for(kUntilBalanced);
              choose_keys();
              // Opens the connections between the nodes. Hundreds at once exceed Tuning::unproven_peers.
              do {
                errors_ = 0;
                load(true, 2);
              } while (errors_ > 0);
              out["set"] = load(true, set_rounds);
              out["get"] = load(false, get_rounds);
              CHECK(errors_ == 0);
              for (int64_t n = 1; n <= nodes_; ++n) machine(n).crash(sim::CrashKind::kKill);
            }).has_value());
    });
    return out;
  }

 private:
  sim::Machine& machine(int64_t n) { return world_.machine(static_cast<uint32_t>(n)); }

  void boot(fiber::Scope& scope, int64_t n) {
    machine(n).boot(
        scope,
        [this, n](Env& own) {
          Meter& meter = meters_[static_cast<size_t>(n - 1)];
          node::Config config;
          config.id = NodeId(static_cast<uint64_t>(n));
          config.listen = {host(n), kPort};
          config.segment_bytes = limits::kMiB;
          config.secrets = {"secret"};
          config.server = &meter.server;
          Env env{own.scheduler, own.clock, meter, own.disk, own.random, own.trace, own.tuning, own.workers};
          return node::run_node(env, config);
        },
        [](const Result<void>& result) { CHECK(result.has_value()); });
  }

  // No more keys than the first load writes, so that most reads find a value.
  void choose_keys() {
    const shard::Map& map = meters_[0].server->local.map.map();
    keys_.resize(static_cast<size_t>(nodes_) + 1);
    for (uint64_t number = 0; number < std::min<uint64_t>(kKeys, 500 * static_cast<uint64_t>(nodes_)); ++number) {
      std::string key = fmt::format("key:{:012}", number);
      const auto shard = map.owner_of(slot_of(key));
      auto& keys = knows_slots_ ? keys_[map.shard(shard)->last_report.leader.value][shard.value] : keys_[0][0];
      keys.push_back(std::move(key));
    }
  }

  nlohmann::json load(bool writes, int64_t rounds) {
    for (Meter& meter : meters_) meter.counts = {};
    commands_ = 0;
    const auto ended = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
      for (int64_t n = 1; n <= nodes_; ++n)
        machine(nodes_ + n)
            .boot(
                scope,
                [=, this](Env& env) {
                  return fiber::with_scope(env.scheduler, [&](fiber::Scope& connections) {
                    for (int64_t c = 0; c < kConnections; ++c)
                      connections.spawn("client", [&] { return send_pipelines(env, n, writes, rounds); });
                  });
                },
                [](const Result<void>& result) {
                  if (!result) fmt::print(stderr, "bench_capacity: {}\n", result.error().message);
                  CHECK(result.has_value());
                });
    });
    CHECK(ended.has_value());
    Counts counts = std::ranges::max_element(meters_, {}, &Meter::busy_ns)->counts;
    for (double& count : counts) count /= static_cast<double>(commands_);
    return counts;
  }

  Result<void> send_pipelines(Env& env, int64_t node, bool writes, int64_t rounds) {
    const KeysByShard& shards = keys_[knows_slots_ ? static_cast<size_t>(node) : 0];
    if (shards.empty()) return {};
    const auto stream = TRY(env.network.connect({host(node), kPort}));
    const std::string value = writes ? fmt::format("${}\r\n{:v<{}}\r\n", kValueBytes, "", kValueBytes) : "";
    for (int64_t round = 0; round < rounds; ++round) {
      const auto& keys = std::next(shards.begin(), static_cast<int64_t>(mix(++draws_) % shards.size()))->second;
      std::string text;
      for (int64_t i = 0; i < kPipeline; ++i)
        text += fmt::format("{}\r\n$16\r\n{}\r\n{}", writes ? "*3\r\n$3\r\nSET" : "*2\r\n$3\r\nGET",
                            keys[mix(++draws_) % keys.size()], value);
      TRY(stream->write(as_bytes(text)));
      TRY(read_replies(*stream));
      commands_ += kPipeline;
    }
    return {};
  }

  Result<void> read_replies(env::Stream& stream) {
    std::string text;
    for (int64_t replies = 0; replies < kPipeline;) {
      const size_t end = text.find('\n');
      if (end == std::string::npos) {
        if (TRY(env::read_more(stream, text)) == 0) return fail(ErrorCode::kClosed, "a node has closed a connection");
        continue;
      }
      if (text[0] == '-' && errors_++ == 0) fmt::print(stderr, "bench_capacity: {}\n", text.substr(0, end));
      replies += text[0] != '$' || text[1] == '-' ? 1 : 0;
      text.erase(0, end + 1);
    }
    return {};
  }

  const int64_t nodes_;
  const uint32_t shards_;
  const bool knows_slots_;
  const Counts costs_;
  sim::World world_{1, {.latency_base_ns = 50'000, .latency_tail_ppm = 0}, nullptr};
  std::deque<Meter> meters_;
  // Indexed by the node that leads the keys' shard. For plain clients, all keys are at [0][0].
  std::vector<KeysByShard> keys_;
  uint64_t draws_ = 0;
  int64_t commands_ = 0;
  int64_t errors_ = 0;
};

}  // namespace

// NOLINTNEXTLINE(bugprone-exception-escape): a wrong number may end the program
int main(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.size() != 5 + kCounts) {
    fmt::print(stderr, "bench_capacity: see tests/bench/capacity.cc for the arguments\n");
    return 64;
  }
  Counts costs{};
  std::ranges::transform(words.begin() + 5, words.end(), costs.begin(),
                         [](const auto& word) { return std::stod(word); });
  Trial trial(std::stoll(words[0]), static_cast<uint32_t>(std::stoul(words[1])), words[2] == "slots", costs);
  fmt::print("{}\n", trial.run(std::stoll(words[3]), std::stoll(words[4])).dump());
}
