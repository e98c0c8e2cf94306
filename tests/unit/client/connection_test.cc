// Tests of what the tools share: Connection, give_password() and retry().
#include "core/client/connection.h"

#include "core/client/retry.h"
#include "tests/test.h"
#include "tests/unit/client/servers.h"

using namespace mneme;
using namespace mneme::client;
using namespace mneme::client::testing;

namespace {

const env::Address kServer = Servers::address(1);

// The server sends each argument of a command as it is, 600 ms after the one before. At "close" it disconnects.
// Returns the commands that the server received.
std::vector<Heard> with_server(const std::function<Result<void>(Dialer&)>& program) {
  Servers servers(1);
  servers.handlers[1] = [](Peer& peer, const Words& words) {
    for (size_t i = 1; i < words.size(); ++i) {
      if (i > 1) peer.sleep(600ms);
      if (words[i] == "close") return peer.stream.close();
      peer.say(words[i]);
    }
  };
  REQUIRE(servers.run([&](Env& env) {
    Dialer dialer{env.scheduler, env.clock, std::bind_front(&env::Network::connect, &env.network), 1s};
    const Result<void> ended = program(dialer);
    CHECK((ended ? "" : ended.error().message) == "");
  }));
  return servers.heard[1];
}

Result<protocol::Reply> call_once(const Dialer& dialer, std::initializer_list<std::string_view> words) {
  return TRY(Connection::open(dialer, kServer)).call(words);
}

template <class T>
bool has_error(const Result<T>& result, ErrorCode code, std::string_view text = {}) {
  return !result && result.error().code == code && result.error().message.contains(text);
}

}  // namespace

TEST_CASE("an exchange returns a reply for each command, also error replies", "[client]") {
  with_server([](Dialer& dialer) -> Result<void> {
    Connection connection = TRY(Connection::open(dialer, kServer));
    Commands commands;
    commands.add({"SAY", "-ERR no\r\n"}).add({"SAY", ":7\r\n"}).add({"SAY", "-LOADING wait\r\n"});
    const auto replies = TRY(connection.exchange(commands));
    CHECK(replies[0].text == "ERR no");
    CHECK(replies[1].integer == 7);
    CHECK(connection.check_available(std::span(replies).first(2)).has_value());
    CHECK(has_error(connection.check_available(replies), ErrorCode::kUnavailable, "LOADING"));
    return {};
  });
}

TEST_CASE("a connection times out on silence but not on a slow reply, and sends nothing twice", "[client]") {
  const auto heard = with_server([](Dialer& dialer) -> Result<void> {
    CHECK(call_once(dialer, {"SAY", "$2\r\n", "a", "b", "\r\n"}).has_value());
    CHECK(has_error(call_once(dialer, {"SAY", "$2\r\n"}), ErrorCode::kUnavailable, "s1:1 does not answer"));
    CHECK(has_error(call_once(dialer, {"SAY", "$2\r\n", "close"}), ErrorCode::kUnavailable, "s1:1 has closed"));
    CHECK(has_error(Connection::open(dialer, {"s1", 2}), ErrorCode::kUnavailable, "s1:2"));
    return {};
  });
  CHECK(heard.size() == 3);
}

TEST_CASE("only transient error replies are retried", "[client]") {
  const auto attempts = [](const std::string& error, ErrorCode code) {
    const auto heard = with_server([&](Dialer& dialer) -> Result<void> {
      dialer.advice_for = [](std::string_view) -> std::string_view { return "; advice"; };
      const auto reply = retry(dialer, {0s}, [&] { return call_once(dialer, {"SAY", "-" + error + "\r\n"}); });
      CHECK(has_error(reply, code, "s1:1 answers \"" + error + "\"; advice"));
      return {};
    });
    return heard.size();
  };
  for (const char* error : {"CLUSTERDOWN a", "LOADING", "TRYAGAIN a", "UNCERTAIN a", "OOM a", "MOVED 1 s2:1"})
    CHECK(attempts(error, ErrorCode::kUnavailable) == 2);
  for (const char* error : {"ERR a", "WRONGTYPE a", "NOAUTH a", "NOPERM a", "EXPIRED a"})
    CHECK(attempts(error, ErrorCode::kRefused) == 1);
}

TEST_CASE("retries end at a success, or at a timeout that counts from the first failure", "[client]") {
  with_server([](Dialer& dialer) -> Result<void> {
    int retries = 0;
    const RetryPolicy policy{950ms, [&](const Error&) { ++retries; }};
    const auto step = [&]() -> Result<int> {
      if (retries == 0) dialer.clock.sleep_for(dialer.scheduler, 5s);
      if (retries < 12) return fail(ErrorCode::kUnavailable, "down");
      return retries;
    };
    CHECK(has_error(retry(dialer, policy, step), ErrorCode::kUnavailable));
    CHECK(retries == 10);
    CHECK(retry(dialer, policy, step).value_or(0) == 12);
    return {};
  });
}

TEST_CASE("a malformed or oversized reply is final only for a strict dialer", "[client]") {
  with_server([](Dialer& dialer) -> Result<void> {
    CHECK(has_error(call_once(dialer, {"SAY", "HTTP\r\n"}), ErrorCode::kUnavailable, "protocol of Redis"));
    CHECK(has_error(call_once(dialer, {"SAY", "$5000000000\r\n"}), ErrorCode::kUnavailable, "the limit is"));
    dialer.is_strict = true;
    for (const char* reply : {"HTTP\r\n", "$2000000000\r\n"})
      CHECK(has_error(call_once(dialer, {"SAY", reply}), ErrorCode::kRefused, "like a node"));
    return {};
  });
}

TEST_CASE("a long bulk string goes to its sink or its reply, and later bytes are kept", "[client]") {
  with_server([](Dialer& dialer) -> Result<void> {
    const std::string value = std::string(69'999, 'a') + "z";
    Connection connection = TRY(Connection::open(dialer, kServer));
    Commands commands;
    commands.add({"SAY"}).add({"SAY", "$700", "00\r\n" + value + "\r", "\n$70000\r\n" + value, "\r\nrest"});
    std::string sunk;
    const Connection::Sink sink = [&](std::string_view chunk) -> Result<void> {
      sunk += chunk;
      return {};
    };
    const auto replies = TRY(connection.exchange(commands, [&](size_t n, size_t) { return n == 1 ? sink : nullptr; }));
    const std::string rest(TRY(connection.receive_bytes()));
    CHECK(replies[0].text == value);
    CHECK(replies[1].text.empty());
    CHECK(sunk == value);
    CHECK(rest == "rest");
    return {};
  });
}

TEST_CASE("a connection that keeps errors tells an error reply from a malformed, a late and a lost one", "[client]") {
  with_server([](Dialer& dialer) -> Result<void> {
    dialer.is_strict = dialer.keeps_errors = true;
    Connection connection = TRY(Connection::open(dialer, kServer));
    TRY(connection.send(Commands().add({"SAY", "-ERR", " no\r\n"})));
    const protocol::Reply reply = TRY(connection.receive_any());
    CHECK(is_error(reply));
    CHECK(has_error(call_once(dialer, {"SAY", "HTTP\r\n"}), ErrorCode::kRefused));
    CHECK(has_error(call_once(dialer, {"SAY"}), ErrorCode::kTimeout));
    CHECK(has_error(call_once(dialer, {"SAY", "close"}), ErrorCode::kClosed));
    return {};
  });
}

TEST_CASE("a login tells a wrong password from a node that is not ready", "[client]") {
  with_server([](Dialer& dialer) -> Result<void> {
    const auto stream = TRY(dialer.connect(kServer));
    CHECK(give_password(*stream, "K\r\n", "+O").has_value());  // the user comes first
    CHECK(has_error(give_password(*stream, "-LOADING a\r\n"), ErrorCode::kUnavailable));
    CHECK(has_error(give_password(*stream, "-ERR max number of clients reached\r\n"), ErrorCode::kUnavailable));
    CHECK(has_error(give_password(*stream, "-DENIED a\r\n"), ErrorCode::kUnsupported));
    for (const char* reply : {"-WRONGPASS a\r\n", ":1\r\n", "HTTP\r\n"})
      CHECK(has_error(give_password(*stream, reply), ErrorCode::kRefused, "rejects the password"));
    CHECK(has_error(give_password(*stream, "close"), ErrorCode::kClosed));
    return {};
  });
}
