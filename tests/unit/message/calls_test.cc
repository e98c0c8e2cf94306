// Calls between a client and a server: each way to an outcome, the limits, and the outcomes under all faults.
#include "core/message/message.h"
#include "sim/run/system.h"
#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::message;

namespace {

struct Echo {
  using Reply = std::string;
  std::string text;
  Duration delay{};
  size_t padding = 0;  // bytes that the reply has after the text
};
struct OlderEcho {
  static constexpr std::string_view kName = "Echo";
};
struct FailSync {};

// A server and a client in one simulated process.
struct Pair {
  void run(const std::function<void()>& body) {
    testing::OneMachine one;
    const auto program = [&](Env& own) {
      Client calls(own);
      env = &own;
      client = &calls;
      return fiber::with_scope(own.scheduler, [&](fiber::Scope& all) {
        scope = &all;
        start_server();
        body();
      });
    };
    one.run([&] { CHECK(one.process(program)); });
  }
  void start_server() {
    scope->spawn_daemon("server", [this] {
      ended = serve(*env, address,
                    {[this](const Echo& request) { return handle(request); },
                     [](FailSync) -> Result<void> { return fail(ErrorCode::kIo, "sync"); }},
                    limits);
    });
    sleep(1ms);
  }
  Answer<std::string> handle(const Echo& request) {
    if (request.text == "refuse") return not_done("no\n");
    sleep(request.delay);
    ++handled;
    return request.text + std::string(request.padding, ' ');
  }
  void sleep(Duration duration) const { env->clock.sleep_for(env->scheduler, duration); }
  Answer<std::string> call(const Echo& request, Duration timeout = 1s) const {
    return client->call(address, request, timeout);
  }
  // A connection on which these bytes were sent.
  std::unique_ptr<env::Stream> send(std::string_view bytes) const {
    auto stream = env->network.connect(address).value();
    CHECK(stream->write(as_bytes(bytes)));
    sleep(50ms);
    return stream;
  }

  const env::Address address{"m", 1};
  const env::Address nobody{"m", 2};
  Limits limits;  // The server's limits.
  Env* env = nullptr;
  fiber::Scope* scope = nullptr;
  Client* client = nullptr;
  Result<void> ended;
  int handled = 0;
};

// Clients send requests that all differ, from several fibers, and servers count how often they execute each.
struct Counted final : sim::System {
  static constexpr sim::OptionSpec kOptions[] = {sim::option("servers", 2, 2, 2, 2, "that count")};

  void build(sim::Builder& b) override {
    b.servers("s", 2, [this](Env& env, uint32_t id) {
      const auto execute = [&](const Echo& request) -> Answer<std::string> {
        ++executions[{id, key_of(request)}];
        env.clock.sleep_for(env.scheduler, request.delay);
        return request.text;
      };
      return serve(env, Cluster::named("s", 2, id).listen, {execute}, {.requests = 3});
    });
    b.clients("c", 1, [this, &b](Env& env, uint32_t) {
      Client client(env);
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        for (int i = 0; i < 3; ++i)
          scope.spawn("caller", [&] {
            while (!call_both(client) || b.world().now() < b.faults_end()) env.clock.sleep_for(env.scheduler, 100ms);
          });
      });
    });
  }
  // True if both servers have replied.
  bool call_both(Client& client) {
    const uint64_t bits = mix(++requests);
    const Echo request{fmt::format("{:<{}}", requests, bits % 29 == 0 ? 100'000 : 1), bits % 101 * 1ms};
    const auto answers = client.call_all(Cluster::named("s", 2).servers, request, bits % 997 * 1ms, 1 + bits % 2);
    for (uint32_t id = 1; id <= 2; ++id) outcomes[{id, key_of(request)}] = answers[id - 1].outcome();
    for (const std::string& reply : replies_of(answers)) CHECK(reply == request.text);
    return answers[0] && answers[1];
  }
  static int key_of(const Echo& request) { return std::stoi(request.text); }
  sim::Verdict judge() override {
    for (const auto& [request, outcome] : outcomes) seen.emplace(outcome, executions[request]);
    return sim::Verdict::holds();
  }

  uint64_t requests = 0;
  std::map<std::pair<uint32_t, int>, int> executions;  // Keyed by server and request.
  std::map<std::pair<uint32_t, int>, Outcome> outcomes;
  static inline std::set<std::pair<Outcome, int>> seen;  // Each outcome with its number of executions, over all runs.
};

}  // namespace

TEST_CASE("under faults, done means once, not done never, and unknown at most once; then calls work again", "[calls]") {
  const sim::SystemKind system = sim::system<Counted>("counted");
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    const sim::RunResult result = system.run(system.recipe(seed), {}).value();
    INFO("seed " << seed << ": " << result.summary);
    CHECK(result.verdict == sim::RunVerdict::kPassed);
  }
  CHECK(Counted::seen ==
        decltype(Counted::seen){
            {Outcome::kDone, 1}, {Outcome::kNotDone, 0}, {Outcome::kUnknown, 0}, {Outcome::kUnknown, 1}});
}

TEST_CASE_METHOD(Pair, "calls share a connection, and one that is slow or gives up does not disturb the others",
                 "[calls]") {
  limits.connections = 1;
  std::string order;
  run([&] {
    scope->spawn("first", [&] {
      CHECK(call({"a", 200ms}, 100ms).error().message == "outcome unknown: Echo to m:1: no reply within 100 ms");
    });
    sleep(20ms);
    scope->spawn("second", [&] { order += *call({"b", 300ms}, Duration::max()); });
    sleep(20ms);
    order += *call({"c"});
  });
  CHECK(order == "cb");
  CHECK(handled == 3);
}

TEST_CASE_METHOD(Pair, "a request is not done if it is refused, unknown, of another form or too large", "[calls]") {
  run([&] {
    CHECK(call({"refuse"}).error().message == R"(not done: Echo to m:1: no\n)");
    CHECK(client->call(address, Done{}, 1s).outcome() == Outcome::kNotDone);
    CHECK(client->call(address, OlderEcho{}, 1s).outcome() == Outcome::kNotDone);
    CHECK(call({std::string(limits.message_bytes, 'x')}).outcome() == Outcome::kNotDone);
    CHECK(handled == 0);
    CHECK(call({.padding = limits.message_bytes}).outcome() == Outcome::kUnknown);
  });
}

TEST_CASE_METHOD(Pair, "a handler's error ends the server, and the first call after its restart is done", "[calls]") {
  run([&] {
    CHECK(call({}));
    CHECK(Client(*env).call(address, FailSync{}, 1s).outcome() == Outcome::kUnknown);
    sleep(100ms);
    CHECK(ended.error().code == ErrorCode::kIo);
    start_server();
    CHECK(call({}));
  });
}

TEST_CASE_METHOD(Pair, "calls to a server that is down are not done, and do not spin", "[calls]") {
  run([&] {
    const Instant begun = env->clock.now();
    for (int i = 0; i <= 10; ++i) CHECK(client->call(nobody, Echo{}, 1s).outcome() == Outcome::kNotDone);
    CHECK(env->clock.now() - begun >= 500ms);
  });
}

TEST_CASE_METHOD(Pair, "call_any() goes on only after a request that is not done", "[calls]") {
  run([&] {
    CHECK(client->call_any(std::array{nobody, address, address}, Echo{"", 200ms}, 100ms).outcome() ==
          Outcome::kUnknown);
    sleep(1s);
    CHECK(handled == 1);
  });
}

TEST_CASE_METHOD(Pair, "requests beyond the limit of a connection wait, and beyond that of the server are not done",
                 "[calls]") {
  const std::vector five(5, address);
  SECTION("connection") {
    limits.requests = limits.requests_per_connection = 2;
    run([&] { CHECK(replies_of(client->call_all(five, Echo{"", 100ms}, 1s)).size() == 5); });
  }
  SECTION("server") {
    limits.requests = 2;
    run([&] {
      const auto answers = client->call_all(five, Echo{"", 100ms}, 1s);
      CHECK(std::ranges::count(answers, Outcome::kNotDone, &Answer<std::string>::outcome) == 3);
    });
  }
}

TEST_CASE_METHOD(Pair, "a server closes a connection that breaks the protocol, and goes on", "[calls]") {
  limits.message_bytes = 100;
  run([&] {
    CHECK(send("GET / HTTP/1.1\r\n")->has_ended());
    CHECK(send(encode_frame({.kind = Frame::kDone}))->has_ended());
    CHECK(send(encode_frame({.body = std::string(101, 'x')}).substr(0, 7))->has_ended());
    CHECK(call({}));
  });
}

TEST_CASE_METHOD(Pair, "a peer that stalls keeps its place only for a time", "[calls]") {
  limits.connections = 1;
  const std::string request = encode_frame({.name = "Echo", .body = encode(Echo{.padding = 1'000'000})});
  std::string bytes;
  SECTION("within a request") {
    limits.idle = 2s;
    bytes = request.substr(0, 20);
  }
  SECTION("without reading replies") {
    limits.silence = 2s;
    for (int i = 0; i < 20; ++i) bytes += request;
  }
  run([&] {
    const auto stalled = send(bytes);
    CHECK_FALSE(call({}, 1s));
    CHECK(call({}, 3s));
  });
}

TEST_CASE_METHOD(Pair, "the outcome is unknown if a server replies nonsense", "[calls]") {
  const std::string reply =
      GENERATE(std::string("-ERR\r\n"), encode_frame({.kind = Frame::kDone, .id = 1, .body = "x"}),
               encode_frame({.kind = Frame::kNotDone, .id = 2}));
  run([&] {
    const auto listener = env->network.listen(nobody).value();
    scope->spawn("call", [&] { CHECK(client->call(nobody, Echo{}, 1s).outcome() == Outcome::kUnknown); });
    const auto stream = listener->accept().value();
    CHECK(stream->write(as_bytes(reply)));
    sleep(2s);
  });
}

TEST_CASE_METHOD(Pair, "two handlers for one name are refused", "[calls]") {
  const Handler handler = [](OlderEcho) {};
  run([&] { CHECK(serve(*env, nobody, {handler, handler}).error().code == ErrorCode::kInvalid); });
}
