// Tests how a node treats connections that do not prove to know the cluster secret.
#include <set>

#include "core/protocol/first_byte.h"
#include "core/protocol/handshake.h"
#include "sim/world/network.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

// Sends `bytes` to the node, and returns what it replies until it closes the connection, or within ten seconds.
std::string answer_to(Env& env, uint64_t node, std::string_view bytes) {
  std::string answer;
  (void)fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + 10s, [&]() -> Result<void> {
    auto stream = TRY(env.network.connect({fmt::format("n{}", node), 6399}));
    TRY(stream->write(as_bytes(bytes)));
    for (uint8_t piece[4096];;) {
      const size_t size = TRY(stream->read(piece));
      if (size == 0) return {};
      answer += as_text(ByteView(piece, size));
    }
  });
  return answer;
}

}  // namespace

TEST_CASE("no two connections between nodes have the same nonce, even after restarts", "[node]") {
  Cluster cluster;
  std::set<std::string> nonces;
  size_t greetings = 0;
  cluster.world().network().overhear = [&](uint64_t, uint32_t, uint32_t, ByteView data) {
    if (data.size() != protocol::kGreetingBytes || data[0] != protocol::kPeerFirstByte) return;
    ++greetings;
    nonces.insert(std::string(as_text(data.subspan(16, 32))));
  };
  cluster.run([&] {
    REQUIRE(cluster.serves());
    for (int life = 0; life < 3; ++life) {
      cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kKill); });
      cluster.sleep(1s);
      cluster.in_world([&] { cluster.boot(3); });
      REQUIRE(cluster.serves());
    }
  });
  CHECK(greetings > 40);
  CHECK(nonces.size() == greetings);
}

TEST_CASE("a node sends an unauthenticated connection a nonce, and closes it when no proof arrives", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.on_client([&](Env& env) {
      const std::string greeting = encode(protocol::Greeting{.nonce = {1}});
      const Instant begun = env.clock.now();
      const std::string answer = answer_to(env, 1, greeting);
      REQUIRE(answer.size() == protocol::kGreetingBytes);
      CHECK(answer.substr(0, 16) == greeting.substr(0, 16));
      CHECK(answer.substr(48, 8) == std::string(8, '\0'));
      CHECK(env.clock.now() - begun < 6s);
      CHECK(answer_to(env, 1, greeting + "x") == "");
      const std::string refusal = answer_to(env, 1, encode(protocol::Greeting{.min_version = 1, .max_version = 2}));
      CHECK(protocol::decode_refusal(refusal).value().find("you speak 1 to 2") != std::string::npos);
    });
  });
}

TEST_CASE("a node refuses a peer with another processor architecture", "[node]") {
  using enum protocol::Processor;
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.on_client([&](Env& env) {
      const protocol::Greeting other{.processor = protocol::kOwnProcessor == kArm ? kX86 : kArm};
      CHECK(protocol::decode_refusal(answer_to(env, 1, encode(other))).value().contains("processor architectures"));
      const protocol::Greeting unnamed{.processor = {}};
      CHECK(protocol::decode_refusal(answer_to(env, 1, encode(unnamed))).value().contains("processor architectures"));
      const protocol::Greeting of_bb8e799{.min_version = 5, .max_version = 5, .processor = {}};
      CHECK(protocol::decode_refusal(answer_to(env, 1, encode(of_bb8e799))).value().contains("you speak 5 to 5"));
    });
  });
}

TEST_CASE("unauthenticated connections cannot keep nodes out", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kKill); });
    cluster.on_client([&](Env& env) {
      std::vector<std::unique_ptr<env::Stream>> crowd;
      const Instant begun = env.clock.now();
      for (size_t i = 0; i < limits::kMaxUnprovenPeers + 50; ++i)
        for (const char* node : {"n1", "n2"}) {
          auto stream = env.network.connect({node, 6399});
          REQUIRE(stream);
          REQUIRE((*stream)->write(as_bytes("\xD7mneme")));
          crowd.push_back(std::move(*stream));
        }
      cluster.in_world([&] { cluster.boot(3); });
      const bool served = cluster.within(3, [&] {
        const auto reply = cluster.try_to_ask(3, {"SET", "k", "v"});
        return reply && reply->text == "OK";
      });
      CHECK(served);
      CHECK(env.clock.now() - begun < 5s);  // before the first of them reaches its deadline
    });
  });
}

TEST_CASE("nodes with different secrets found no cluster, and a node without a secret does not start", "[node]") {
  sim::World world(1, {}, nullptr);
  std::optional<Error> ended;
  std::string map;
  world.run([&] {
    auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      std::vector<Config> configs(3);
      for (uint32_t n = 1; n <= 3; ++n) {
        world.add_machine(fmt::format("n{}", n), {});
        configs[n - 1] = {.id = NodeId(n), .listen = {fmt::format("n{}", n), 6399}};
        for (uint32_t m = 1; m <= 3; ++m) configs[n - 1].cluster.push_back({NodeId(m), {fmt::format("n{}", m), 6399}});
      }
      configs[0].secrets = {"one"};
      configs[1].secrets = {"another"};
      for (uint32_t n = 1; n <= 3; ++n)
        world.machine(n).boot(
            scope, [&configs, n](Env& env) { return run_node(env, configs[n - 1]); },
            [&ended, n](Result<void> result) {
              CHECK(n == 3);  // the others continue
              if (!result) ended = result.error();
            });
      sim::Machine& client = world.add_machine("c", {});
      world.sleep_for(20'000'000'000);
      client.boot(
          scope,
          [&](Env& env) -> Result<void> {
            const auto reply = ask(env, 1, {"MNEME.MAP"});
            map = reply ? reply->text : reply.error().message;
            return {};
          },
          [](Result<void>) {});
      world.sleep_for(5'000'000'000);
      for (uint32_t n = 1; n <= 2; ++n) world.machine(n).crash(sim::CrashKind::kKill);
    });
    CHECK(done.has_value());
  });
  REQUIRE(ended);
  CHECK(ended->message.find("mneme cluster secret > FILE") != std::string::npos);
  CHECK(map.find("nodes") == std::string::npos);
}
