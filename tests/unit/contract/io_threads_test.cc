// Tests what only streams with I/O threads do: their bytes keep their order, also when the kernel takes none.
#include "net/io_threads.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>

#include "tests/contract/world.h"
#include "tests/unit/contract/real_world.h"

using namespace mneme;
using namespace mneme::contract;

namespace {

using World = RealWorld<disk::Way::kBlocking, 2>;

constexpr size_t kRounds = 60;
constexpr size_t kChunks = 3;  // per round

size_t size_of(Numbers& sizes) { return 1 + sizes.below(sizes.below(8) == 0 ? 20'000 : 300); }

// Answers each byte with chunks of its text, mostly by write_some(), and closes right after the last chunk.
Result<void> answer(env::Stream& stream, uint64_t text) {
  Numbers sizes(text);
  for (size_t n = 0, sent = 0; n < kRounds * kChunks; ++n) {
    if (std::array<uint8_t, 1> request{}; n % kChunks == 0) TRY(env::read_exactly(stream, request));
    const Bytes chunk = content(text, size_of(sizes), sent);
    const size_t accepted = n % 7 == 1 ? 0 : TRY(stream.write_some(chunk));
    if (accepted < chunk.size()) TRY(stream.write(ByteView(chunk).subspan(accepted)));
    sent += chunk.size();
  }
  stream.close();
  return {};
}

Result<void> ask(env::Stream& stream, uint64_t text) {
  Numbers sizes(text);
  for (size_t n = 0, received = 0; n < kRounds * kChunks; ++n) {
    if (n % kChunks == 0) TRY(stream.write(as_bytes("?")));
    Bytes chunk(size_of(sizes));
    TRY(env::read_exactly(stream, chunk));
    CHECK(chunk == content(text, chunk.size(), received));
    received += chunk.size();
  }
  return {};
}

TEST_CASE("replies that carriers send arrive whole and in order, also right before close()", "[contract][network]") {
  World world;
  world.run([&] {
    Env& env = world.here();
    const auto listener = env.network.listen({"127.0.0.1", 0}).value();
    const auto ended = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      for (uint64_t text = 0; text < 24; ++text) {
        const std::shared_ptr<env::Stream> client = TRY(env.network.connect(listener->address()));
        const std::shared_ptr<env::Stream> server = TRY(listener->accept());
        scope.spawn("server", [=] { return answer(*server, text); });
        scope.spawn("client", [=] { return ask(*client, text); });
      }
      return {};
    });
    CHECK(ended.has_value());
  });
}

// Turns each byte around, and ends at a 0.
struct Inverting final : net::Cipher {
  Opened open(std::string_view received, std::string& plain) override {
    for (const char byte : received.substr(0, received.find('\0'))) plain += static_cast<char>(~byte);
    return received.contains('\0') ? Opened::kEnded : Opened::kGoesOn;
  }
  bool seal(std::string_view plain, std::string& unsent) override {
    for (const char byte : plain) unsent += static_cast<char>(~byte);
    return true;
  }
  void close(std::string& unsent) override { unsent += '\0'; }
  std::string failure() const override { return {}; }
};

// Two channels that are connected with each other.
struct Ends {
  explicit Ends(bool is_encrypted) {
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, descriptors.data()) == 0);
    near.emplace(descriptors[0]);
    far.emplace(descriptors[1]);
    if (!is_encrypted) return;
    near->use(std::make_unique<Inverting>(), {});
    far->use(std::make_unique<Inverting>(), {});
  }
  ~Ends() {
    for (const int descriptor : descriptors) ::close(descriptor);
  }
  Ends(const Ends&) = delete;

  std::string take(bool asks_kernel = true) {
    std::string all;
    std::array<uint8_t, 1000> bytes{};
    while (const size_t got = far->receive(bytes, asks_kernel).bytes) all += as_text(std::span(bytes).first(got));
    return all;
  }

  std::array<int, 2> descriptors{};
  std::optional<net::Channel> near;
  std::optional<net::Channel> far;
};

TEST_CASE("a channel keeps what the kernel refuses, and takes no post until that is sent", "[contract][network]") {
  using Posted = net::Channel::Posted;
  Ends ends(GENERATE(false, true));
  size_t filled = 0;
  for (bool is_stuck = false; !is_stuck; ++filled) {
    REQUIRE(ends.near->post(as_bytes("x")) == Posted::kFirst);
    REQUIRE(ends.near->post(as_bytes("y")) == Posted::kAdded);
    is_stuck = ends.near->send_posted().is_stuck;
  }
  CHECK(ends.near->post(as_bytes("z")) == Posted::kRefused);
  CHECK(ends.near->send(as_bytes("z")).error == EAGAIN);
  CHECK(ends.take().size() == 2 * (filled - 1));
  CHECK(ends.near->send(as_bytes("z")).bytes == 1);
  CHECK(ends.take() == "xyz");
}

TEST_CASE("a carrier receives only for a reader that waits", "[contract][network]") {
  Ends ends(GENERATE(false, true));
  const auto send = [&](std::string_view text) { REQUIRE(ends.near->send(as_bytes(text)).bytes == text.size()); };
  send("one");
  CHECK(ends.far->receive_ahead(EPOLLIN).events == EPOLLIN);
  CHECK(ends.take(/*asks_kernel=*/false).empty());
  CHECK(ends.far->receive_ahead(EPOLLIN).has_bytes);
  send(", two");
  CHECK(ends.far->receive_ahead(EPOLLIN).events == EPOLLIN);
  CHECK(ends.take() == "one, two");
}

TEST_CASE("the end that a carrier decrypts reaches the reactor", "[contract][network]") {
  Ends ends(/*is_encrypted=*/true);
  CHECK(ends.take().empty());
  REQUIRE(ends.near->post(as_bytes("last")) == net::Channel::Posted::kFirst);
  ends.near->close();
  CHECK(ends.far->receive_ahead(EPOLLIN).events == EPOLLIN);
  CHECK(ends.take(/*asks_kernel=*/false) == "last");
  std::array<uint8_t, 1> byte{};
  const net::Channel::Moved end = ends.far->receive(byte, /*asks_kernel=*/true);
  CHECK(end.bytes == 0);
  CHECK(end.error == 0);
}

}  // namespace
