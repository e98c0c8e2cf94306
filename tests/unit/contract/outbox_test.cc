// Tests what only streams with sending threads do: their bytes keep their order, also when the kernel takes none.
#include "net/outbox.h"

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
constexpr size_t kPieces = 3;  // in each round

size_t size_of(Numbers& sizes) { return 1 + sizes.below(sizes.below(8) == 0 ? 20'000 : 300); }

// Answers each byte with pieces of its text, mostly by write_some(), and closes right after the last piece.
Result<void> answer(env::Stream& stream, uint64_t text) {
  Numbers sizes(text);
  for (size_t n = 0, sent = 0; n < kRounds * kPieces; ++n) {
    if (std::array<uint8_t, 1> request{}; n % kPieces == 0) TRY(env::read_exactly(stream, request));
    const Bytes piece = content(text, size_of(sizes), sent);
    const size_t accepted = n % 7 == 1 ? 0 : TRY(stream.write_some(piece));
    if (accepted < piece.size()) TRY(stream.write(ByteView(piece).subspan(accepted)));
    sent += piece.size();
  }
  stream.close();
  return {};
}

Result<void> ask(env::Stream& stream, uint64_t text) {
  Numbers sizes(text);
  for (size_t n = 0, received = 0; n < kRounds * kPieces; ++n) {
    if (n % kPieces == 0) TRY(stream.write(as_bytes("?")));
    Bytes piece(size_of(sizes));
    TRY(env::read_exactly(stream, piece));
    CHECK(piece == content(text, piece.size(), received));
    received += piece.size();
  }
  return {};
}

TEST_CASE("replies that threads send arrive whole and in order, also right before close()", "[contract][network]") {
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

TEST_CASE("an outbox keeps what the kernel refuses, and takes no more until that is sent", "[contract][network]") {
  std::array<int, 2> ends{};
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
  std::array<char, 4096> bytes{};
  while (::send(ends[0], bytes.data(), bytes.size(), 0) > 0) {
  }
  RealWorld<disk::Way::kBlocking> world;
  world.run([&] {
    net::Senders senders(world.loop(), 1);
    const auto outbox = std::make_shared<net::Outbox>(ends[0]);
    fiber::Promise<bool> stuck(world.here().scheduler);
    outbox->on_stuck = [&] { stuck.set(true); };
    CHECK_FALSE(senders.send(outbox, Bytes(net::Outbox::kMostBytes + 1)));
    CHECK(senders.send(outbox, as_bytes("one, ")));
    CHECK(senders.send(outbox, as_bytes("two")));
    stuck.wait();
    CHECK_FALSE(senders.send(outbox, as_bytes("three")));
    CHECK(outbox->flush() == EAGAIN);
    while (::recv(ends[1], bytes.data(), bytes.size(), 0) > 0) {
    }
    CHECK(outbox->flush() == 0);
    REQUIRE(::recv(ends[1], bytes.data(), bytes.size(), 0) == 8);
    CHECK(std::string_view(bytes.data(), 8) == "one, two");
  });
  for (const int end : ends) ::close(end);
}

}  // namespace
