// A simulated cluster of four nodes, and a client that is the body of a test.
//
//   Cluster cluster([](Config& config) { config.shards = 1; });
//   cluster.run([&] {
//     REQUIRE(cluster.serves());
//     CHECK(cluster.ask(1, {"SET", "k", "v"}).text == "OK");
//     cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kKill); });
//   });
#pragma once

#include <fmt/format.h>

#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "core/node/node.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"
#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"
#include "tests/test.h"
#include "tests/unit/forms.h"

namespace mneme::node {

using Json = nlohmann::json;
using protocol::Reply;

// A node fills each new log segment with zeros, which at the default size takes most of a short test's time.
inline size_t test_segment_bytes() { return quick_or_full(4 * limits::kMiB, limits::kSegmentBytes); }

// A client's connection to a node.
class ClientConnection {
 public:
  static Result<ClientConnection> open(Env& env, uint64_t node) {
    return ClientConnection(TRY(env.network.connect({fmt::format("n{}", node), 6399})));
  }

  // Sends a command and does not wait for the reply.
  Result<void> send(const std::vector<std::string_view>& words) {
    std::string request;
    protocol::put_command(request, words);
    return send_bytes(request);
  }
  Result<void> send_bytes(std::string_view bytes) { return stream_->write(as_bytes(bytes)); }
  Result<Reply> reply() {
    protocol::ReplyParser parser;
    for (;;) {
      auto step = parser.next(buffer_);
      if (step.progress == protocol::Progress::kError) return std::unexpected(std::move(step.error));
      if (step.progress == protocol::Progress::kDone) {
        auto reply = protocol::parse_reply(std::string_view(buffer_).substr(0, step.length));
        buffer_.erase(0, step.length);
        return reply;
      }
      uint8_t bytes[4096];
      const size_t got = TRY(stream_->read(bytes));
      if (got == 0) return fail(ErrorCode::kClosed, "closed");
      buffer_.append(reinterpret_cast<const char*>(bytes), got);
    }
  }
  Result<Reply> ask(const std::vector<std::string_view>& words) {
    TRY(send(words));
    return reply();
  }

 private:
  explicit ClientConnection(std::unique_ptr<env::Stream> stream) : stream_(std::move(stream)) {}

  std::unique_ptr<env::Stream> stream_;
  std::string buffer_;
};

// Sends a command to the node on a new connection, and returns the reply.
inline Result<Reply> ask(Env& env, uint64_t node, const std::vector<std::string_view>& words) {
  return TRY(ClientConnection::open(env, node)).ask(words);
}

// Damages every entry in the node's log that contains `text`, by changing one byte. kNotFound: there is none.
inline Result<void> damage_log(Env& env, std::string_view text) {
  size_t damaged = 0;
  for (const std::string& name : TRY(env.disk.list("wal"))) {
    const std::string path = "wal/" + name;
    const Bytes bytes = TRY(env::read_file(env.disk, path, 64 * limits::kMiB));
    const auto file = TRY(env.disk.open(path, env::OpenMode::kReadWrite));
    const std::string_view log = as_text(ByteView(bytes));
    for (size_t at = log.find(text); at != log.npos; at = log.find(text, at + 1)) {
      TRY(file->write_and_sync(at, as_bytes("?")));
      ++damaged;
    }
  }
  if (damaged == 0) return fail(ErrorCode::kNotFound, fmt::format("no {} in the log", text));
  return {};
}

// Nodes 1 to 3 found a cluster of four shards, and node 4 joins it. Shards change only by operators' commands. A node
// that ends by itself before the body does fails the test.
class Cluster {
 public:
  static constexpr uint32_t kNodes = 4;

  bool expects_errors = false;      // a node that ends with an error then does not fail the test
  std::vector<std::string> errors;  // of such nodes

  Cluster() : Cluster([](Config&) {}) {}
  // `adjust` changes the options of each node.
  explicit Cluster(const std::function<void(Config&)>& adjust, const sim::MachineOptions& machines = {},
                   sim::Recorder* recorder = nullptr)
      : world_(1, {}, recorder), machines_(machines) {
    for (uint32_t n = 1; n <= kNodes; ++n) {
      Config config{.id = NodeId(n < kNodes ? n : 0), .listen = {fmt::format("n{}", n), 6399}};
      for (uint32_t m = 1; m < kNodes && n < kNodes; ++m)
        config.cluster.push_back({NodeId(m), {fmt::format("n{}", m), 6399}});
      if (n == kNodes) config.join = {{"n1", 6399}};
      config.shards = 4;
      config.secrets = {"secret"};
      config.balance = false;
      config.segment_bytes = test_segment_bytes();
      adjust(config);
      configs_.push_back(std::move(config));
    }
  }

  template <class F>
  void run(F&& body) {
    std::exception_ptr thrown;
    world_.run([&] {
      auto done = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
        scope_ = &scope;
        for (uint32_t n = 1; n <= kNodes; ++n) world_.add_machine(fmt::format("n{}", n), machines_);
        sim::Machine& client = world_.add_machine("c", {});
        for (uint32_t n = 1; n <= kNodes; ++n) boot(n);
        client.boot(
            scope,
            [&](Env& env) -> Result<void> {
              env_ = &env;
              try {
                body();
              } catch (const fiber::Cancelled&) {
                throw;
              } catch (...) {
                thrown = std::current_exception();  // a failed REQUIRE; rethrown below, outside the simulator
              }
              ended_ = true;
              return {};
            },
            [](Result<void>) {});
        constexpr sim::WorldTime kStep = 5'000'000;
        for (int step = 0; step < 60'000 && !ended_; ++step) {
          if (auto action = std::exchange(action_, nullptr)) action();
          world_.sleep_for(kStep);
        }
        CHECK(ended_);
        world_.network().heal();
        for (uint32_t n = 1; n <= kNodes; ++n) {
          world_.machine(n).disk().cancel_failures();
          world_.machine(n).crash(sim::CrashKind::kKill);
        }
      });
      CHECK(done.has_value());
    });
    if (thrown) std::rethrow_exception(thrown);
  }

  // --- To be called from the body

  Reply ask(uint64_t node, std::vector<std::string_view> words) {
    auto reply = try_to_ask(node, words);
    INFO(words[0] << ": " << (reply ? reply->text : reply.error().message));
    REQUIRE(reply);
    return *reply;
  }
  Result<Reply> try_to_ask(uint64_t node, const std::vector<std::string_view>& words) {
    return node::ask(*env_, node, words);
  }
  ClientConnection connect(uint64_t node) {
    auto connection = ClientConnection::open(*env_, node);
    REQUIRE(connection);
    return std::move(*connection);
  }
  Json map(uint64_t node) { return Json::parse(ask(node, {"MNEME.MAP"}).text); }
  Json status(uint64_t node) { return Json::parse(ask(node, {"MNEME.STATUS"}).text); }
  Json shard(uint64_t node, uint64_t group) { return with_group(map(node)["shards"], group); }
  // What the node reports of its replica of the group; null: it has none, or does not answer.
  Json replica(uint64_t node, uint64_t group) {
    const auto reply = try_to_ask(node, {"MNEME.STATUS"});
    if (!reply || reply->kind != Reply::Kind::kBulk) return {};
    return with_group(Json::parse(reply->text).value("groups", Json::array()), group);
  }
  std::vector<uint64_t> holders(uint64_t node, uint64_t group) {
    std::vector<uint64_t> ids;
    const Json shard = this->shard(node, group);
    for (const Json& replica : shard["replicas"]) ids.push_back(replica["node"]);
    return ids;
  }
  template <class Condition>
  bool within(int seconds, Condition condition) {
    for (int i = 0; i < seconds * 10; ++i) {
      if (condition()) return true;
      sleep(100ms);
    }
    return false;
  }
  // Waits until every node knows a leader for each shard, and that node 4 is up.
  bool serves() {
    return within(30, [&] {
      for (uint64_t node = 1; node <= kNodes; ++node) {
        auto reply = try_to_ask(node, {"MNEME.MAP"});
        if (!reply || reply->kind != Reply::Kind::kBulk) return false;
        const Json map = Json::parse(reply->text);
        if (map["nodes"].size() != kNodes || map["nodes"][kNodes - 1]["state"] != "up") return false;
        for (const Json& shard : map["shards"])
          if (shard["leader"] == 0) return false;
      }
      return true;
    });
  }
  // Waits until the operation is not pending any more, and returns its outcome as MNEME.OPERATION reports it.
  std::string outcome(uint64_t node, int64_t operation) {
    std::string outcome;
    within(60, [&] {
      const Reply reply = ask(node, {"MNEME.OPERATION", std::to_string(operation)});
      REQUIRE(reply.elements.size() == 12);
      CHECK(reply.elements[1].text == "");
      CHECK(reply.elements[1].integer == operation);
      outcome = reply.elements[9].text;
      return outcome != "pending";
    });
    return outcome;
  }
  // Begins an operation and returns its number.
  int64_t begin(uint64_t node, std::vector<std::string_view> words) {
    const Reply reply = ask(node, words);
    INFO(reply.text);
    REQUIRE(reply.kind == Reply::Kind::kInteger);
    return reply.integer;
  }
  // Calls `body` with the Env of the client's process.
  void on_client(const std::function<void(Env&)>& body) { body(*env_); }
  Env& env() { return *env_; }
  Instant now() { return env_->clock.now(); }
  void sleep(Duration duration) { env_->clock.sleep_for(env_->scheduler, duration); }

  // Runs `action` in a fiber of the simulated world, and suspends until it has returned. Machines can be started and
  // crashed only there, outside of all machines.
  void in_world(std::function<void()> action) {
    bool done = false;
    action_ = [&] {
      action();
      done = true;
    };
    while (!done) sleep(1ms);
  }
  // For in_world(), and for the probes after run().
  sim::World& world() { return world_; }
  Config& config(uint64_t node) { return configs_[node - 1]; }  // used when the node starts next
  sim::Machine& machine(uint64_t node) { return world_.machine(static_cast<uint32_t>(node)); }
  void boot(uint64_t node) {
    machine(node).boot(
        *scope_, [this, node](Env& env) { return run_node(env, configs_[node - 1]); },
        [this, node](Result<void> result) {
          INFO("node " << node << ": " << (result ? "" : result.error().message));
          if (expects_errors && !result)
            errors.push_back(result.error().message);
          else
            CHECK(ended_);  // otherwise the node must not end
        });
  }
  // Runs another program on the node's machine, while the node does not run. It must succeed.
  void run_on(uint64_t node, sim::Machine::Program program) {
    machine(node).boot(*scope_, std::move(program), [](Result<void> result) {
      INFO((result ? "" : result.error().message));
      CHECK(result.has_value());
    });
  }
  // Loses all messages between two machines until the network is healed.
  void cut(uint64_t a, uint64_t b) {
    constexpr sim::WorldTime kForever = 1'000'000'000'000'000;
    world_.network().block(static_cast<uint32_t>(a), static_cast<uint32_t>(b), kForever);
    world_.network().block(static_cast<uint32_t>(b), static_cast<uint32_t>(a), kForever);
  }

 private:
  static Json with_group(const Json& list, uint64_t group) {
    for (const Json& one : list)
      if (one["group"] == group) return one;
    return {};
  }

  sim::World world_;
  sim::MachineOptions machines_;
  std::vector<Config> configs_;
  fiber::Scope* scope_ = nullptr;
  Env* env_ = nullptr;
  bool ended_ = false;
  std::function<void()> action_;
};

}  // namespace mneme::node
