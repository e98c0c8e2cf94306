// Tests the HTTP server of the admin port on a simulated machine, whose clients are slow, wrong or too many.
#include "cmd/store/admin/http/server.h"
#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
namespace http = mneme::cmd::http;

namespace {

// Runs `client` beside a server that answers with the path, and never answers /hang.
void with_server(const std::function<void(Env&)>& client) {
  testing::OneMachine one;
  const auto program = [&](Env& env) -> Result<void> {
    const auto listener = TRY(env.network.listen({"m", 80}));
    const auto echo = [&](const http::Request& request) {
      if (request.path == "/hang") env.clock.sleep_for(env.scheduler, 1h);
      return http::Response{.body = request.path};
    };
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("server", [&] { return http::serve(env, *listener, echo); });
      client(env);
    });
  };
  one.run([&] { CHECK(one.process(program).has_value()); });
}

std::unique_ptr<env::Stream> sent(Env& env, std::string_view bytes) {
  auto stream = env.network.connect({"m", 80}).value();
  CHECK(stream->write(as_bytes(bytes)).has_value());
  return stream;
}

std::string all_of(env::Stream& stream) {
  std::string bytes;
  while (env::read_more(stream, bytes).value_or(0) != 0) continue;
  return bytes;
}

}  // namespace

TEST_CASE("the HTTP server takes GET and HEAD within its bounds", "[http]") {
  with_server([](Env& env) {
    const auto reply = [&](std::string_view request) { return all_of(*sent(env, request)); };
    const auto of_size = [](size_t size) { return "GET / HTTP/1.1\r\nA: " + std::string(size - 23, 'a') + "\r\n\r\n"; };
    CHECK(reply("GET /a?b HTTP/1.0\r\n\r\n").ends_with("\r\n\r\n/a"));
    CHECK(reply("HEAD /a HTTP/1.1\r\n\r\n") + "/a" == reply("GET /a HTTP/1.1\r\n\r\n"));
    CHECK(reply(of_size(http::kMaxRequestBytes)).starts_with("HTTP/1.1 200 OK"));
    CHECK(reply(of_size(http::kMaxRequestBytes + 1)).starts_with("HTTP/1.1 431"));
    CHECK(reply("PUT / HTTP/1.1\r\nContent-Length: 1\r\n\r\nx").starts_with("HTTP/1.1 405"));
    CHECK(reply("GET / HTTP/1.1\r\nContent-Length: 9223372036854775808\r\n\r\n").starts_with("HTTP/1.1 413"));
    CHECK(reply("GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n").starts_with("HTTP/1.1 413"));
    CHECK(reply("\x16\x03\x01 a TLS hello").starts_with("HTTP/1.1 400"));
  });
}

TEST_CASE("trickling bytes do not extend the time for an HTTP request", "[http]") {
  with_server([](Env& env) {
    const auto stream = sent(env, "GET /");
    for (int i = 0; i < 25; ++i) {
      env.clock.sleep_for(env.scheduler, http::kRequestTime / 20);
      CHECK(stream->write(as_bytes("x")).has_value());
    }
    CHECK(stream->write(as_bytes(" HTTP/1.1\r\n\r\n")).has_value());
    CHECK(all_of(*stream).starts_with("HTTP/1.1 408"));
  });
}

TEST_CASE("an HTTP connection ends when newer ones need its place, or its time is over", "[http]") {
  with_server([](Env& env) {
    const Instant began = env.clock.now();
    std::vector<std::unique_ptr<env::Stream>> hanging(http::kMaxConnections);
    for (auto& stream : hanging) stream = sent(env, "GET /hang HTTP/1.1\r\n\r\n");
    CHECK(all_of(*sent(env, "GET /probe HTTP/1.1\r\n\r\n")).ends_with("/probe"));
    CHECK(all_of(*hanging[0]).empty());
    CHECK(env.clock.now() - began < 1s);
    CHECK(all_of(*hanging[1]).empty());
    CHECK((env.clock.now() - began) / 1s == http::kConnectionTime / 1s);
  });
}
