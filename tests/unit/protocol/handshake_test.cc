#include "core/protocol/handshake.h"

#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/protocol/first_byte.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::protocol;
using namespace std::string_literals;

namespace {

const std::vector<std::string> kSecrets{"the secret"};
const std::vector<std::string> kOthers{"another one"};
const std::string kThere = encode(Greeting{.min_version = 3, .max_version = 3, .processor = {}, .nonce = {1, 2, 3, 4}});
const std::string kBack = encode(Greeting{.min_version = 3, .max_version = 3, .processor = {}, .nonce = {5, 6, 7, 8}});

Hello some_hello() {
  return {.purpose = Purpose::kBulk,
          .cluster = ClusterId(0x1122334455667788),
          .sender = NodeId(2),
          .incarnation = Incarnation(0x99),
          .receiver = NodeId(3)};
}

Answer some_answer() { return {.cluster = ClusterId(5), .sender = NodeId(3), .incarnation = Incarnation(7)}; }

std::string flipped(std::string bytes, size_t bit) {
  bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ (1 << (bit % 8)));
  return bytes;
}

// The two sides of one connection: `there` connects, `back` accepts.
struct Pair {
  Pair(const std::vector<std::string>& connecting, const std::vector<std::string>& accepting)
      : there(connecting, kThere, kBack), back(accepting, kThere, kBack) {}
  Handshake there;
  Handshake back;
};

std::string hex(std::string_view bytes) {
  std::string out;
  for (char c : bytes) {
    out += "0123456789abcdef"[static_cast<uint8_t>(c) >> 4];
    out += "0123456789abcdef"[static_cast<uint8_t>(c) & 15];
  }
  return out;
}

}  // namespace

TEST_CASE("two nodes with the same secret learn each other's identity and derive the same keys", "[protocol]") {
  Answer yes = some_answer();
  yes.accepted = true;
  Answer no = some_answer();
  no.refusal = "another cluster";
  for (const Answer& answer : {yes, no}) {
    Pair pair(kSecrets, kSecrets);
    CHECK(pair.back.check_hello(pair.there.hello(some_hello())).value() == some_hello());
    const std::string bytes = pair.back.answer(answer);
    CHECK(Handshake::answer_size(bytes.substr(0, kAnswerHeadBytes)).value() == bytes.size());
    CHECK(pair.there.check_answer(bytes).value() == answer);
    const auto there = pair.there.keys();
    const auto back = pair.back.keys();
    CHECK(there.connecting == back.connecting);
    CHECK(there.accepting == back.accepting);
    CHECK_FALSE(there.connecting == there.accepting);
    CHECK_FALSE(there.connecting.header == there.connecting.body);
  }
}

TEST_CASE("nodes talk to release d3d1687, but not to one that cannot encrypt", "[protocol]") {
  CHECK(common_version({.min_version = 5, .max_version = 6}) == 6);
  CHECK(common_version({.min_version = 5, .max_version = 5}) == std::nullopt);
  CHECK(common_version(Greeting()) == 6);
}

TEST_CASE("the handshake fails if a third party lowers the version in either greeting, or in both", "[protocol]") {
  const std::string there = encode(Greeting{.nonce = {1}});
  const std::string back = encode(Greeting{.nonce = {2}});
  const std::string lowered_there = encode(Greeting{.max_version = 5, .nonce = {1}});
  const std::string lowered_back = encode(Greeting{.max_version = 5, .nonce = {2}});
  for (const std::string& got_there : {there, lowered_there})
    for (const std::string& got_back : {back, lowered_back}) {
      const std::string hello = Handshake(kSecrets, there, got_back).hello(some_hello());
      const bool is_unchanged = got_there == there && got_back == back;
      CHECK(Handshake(kSecrets, got_there, back).check_hello(hello).has_value() == is_unchanged);
    }
}

TEST_CASE("a founder's settings reach the other side", "[protocol]") {
  const Hello hello{.sender = NodeId(2), .founding_settings = 0x11223344};
  Pair pair(kSecrets, kSecrets);
  CHECK(pair.back.check_hello(pair.there.hello(hello)).value() == hello);
}

TEST_CASE("while a secret is replaced, nodes with any common secret accept each other", "[protocol]") {
  const std::string old_one = "old", new_one = "new";
  const std::vector<std::vector<std::string>> steps{{old_one}, {old_one, new_one}, {new_one, old_one}, {new_one}};
  for (const auto& connecting : steps)
    for (const auto& accepting : steps) {
      Pair pair(connecting, accepting);
      const bool common = connecting.size() + accepting.size() > 2 || connecting == accepting;
      const auto hello = pair.back.check_hello(pair.there.hello(some_hello()));
      CHECK(hello.has_value() == common);
      if (!hello) continue;
      CHECK(pair.there.check_answer(pair.back.answer(some_answer())).has_value());
      CHECK(pair.there.keys().connecting == pair.back.keys().connecting);
    }
}

TEST_CASE("a hello without the secret, with a flipped bit, or from another connection is refused", "[protocol]") {
  CHECK(Pair(kOthers, kSecrets).back.check_hello(Pair(kOthers, kSecrets).there.hello(some_hello())).error().code ==
        ErrorCode::kRefused);
  const std::string hello = Pair(kSecrets, kSecrets).there.hello(some_hello());
  for (size_t bit = 0; bit < (kHelloBytes - kProofBytes) * 8; ++bit)
    CHECK_FALSE(Pair(kSecrets, kSecrets).back.check_hello(flipped(hello, bit)).has_value());
  CHECK_FALSE(Handshake(kSecrets, kThere, kThere).check_hello(hello).has_value());
  CHECK_FALSE(Handshake(kSecrets, kBack, kBack).check_hello(hello).has_value());
  CHECK_FALSE(Handshake(kSecrets, kBack, kThere).check_hello(hello).has_value());
  CHECK_FALSE(Pair(kSecrets, kSecrets).back.check_hello(std::string(kHelloBytes, '\0')).has_value());
}

TEST_CASE("an answer with a flipped bit, a truncated answer, and the answer to another hello are refused",
          "[protocol]") {
  Answer no = some_answer();
  no.refusal = "no";
  auto answer_to = [&](const Hello& hello) {
    Pair pair(kSecrets, kSecrets);
    REQUIRE(pair.back.check_hello(pair.there.hello(hello)));
    return pair.back.answer(no);
  };
  auto taken = [](const std::string& answer) {
    Pair pair(kSecrets, kSecrets);
    (void)pair.there.hello(some_hello());
    return pair.there.check_answer(answer).has_value();
  };
  const std::string answer = answer_to(some_hello());
  CHECK(taken(answer));
  for (size_t bit = 0; bit < answer.size() * 8; ++bit) CHECK_FALSE(taken(flipped(answer, bit)));
  for (size_t size = 0; size < answer.size(); ++size) CHECK_FALSE(taken(answer.substr(0, size)));
  Hello other = some_hello();
  other.receiver = NodeId(4);
  CHECK_FALSE(taken(answer_to(other)));
  // A node's own hello, sent back to it.
  Pair pair(kSecrets, kSecrets);
  CHECK_FALSE(pair.there.check_answer(pair.there.hello(some_hello())).has_value());
}

TEST_CASE("decode_greeting refuses other protocols and flipped bits, and common_version other versions", "[protocol]") {
  CHECK(kThere.size() == kGreetingBytes);
  CHECK(detect(static_cast<uint8_t>(kThere[0])) == Protocol::kPeer);
  CHECK(decode_greeting(kThere).value() ==
        Greeting{.min_version = 3, .max_version = 3, .processor = {}, .nonce = {1, 2, 3, 4}});
  CHECK(decode_greeting(std::string(kGreetingBytes, 'x')).error().code == ErrorCode::kInvalid);
  for (size_t bit = 0; bit < kGreetingBytes * 8; ++bit) CHECK_FALSE(decode_greeting(flipped(kThere, bit)).has_value());
  CHECK(common_version({.min_version = 0, .max_version = 9}) == kMaxPeerVersion);
  CHECK(common_version({.min_version = 1, .max_version = 2}) == std::nullopt);
  CHECK(common_version({.min_version = 3, .max_version = 4}) == std::nullopt);
  CHECK(common_version({.min_version = kMaxPeerVersion + 1, .max_version = 9}) == std::nullopt);
}

TEST_CASE("the sentence of a refusal is cut to its limit and contains no control characters", "[protocol]") {
  const std::string bytes = encode_refusal("no \x1b[2J" + std::string(10'000, 'x'));
  CHECK(is_refusal(std::string_view(bytes).substr(0, kAnswerHeadBytes)));
  CHECK_FALSE(is_refusal(kThere));
  CHECK(refusal_size(bytes.substr(0, kAnswerHeadBytes)) == bytes.size());
  CHECK(decode_refusal(bytes).value() == "no ?[2J" + std::string(kMaxRefusalBytes - 7, 'x'));
  for (size_t bit = 0; bit < bytes.size() * 8; ++bit) CHECK_FALSE(decode_refusal(flipped(bytes, bit)).has_value());
}

TEST_CASE("greetings and refusals of versions 1 and 2 are decoded, so that both sides can report the version",
          "[protocol]") {
  // The hello of version 2, and the answer with which a node of that version refuses this one.
  std::string hello = "\xD7mneme\1\0\2\0\1"s + std::string(45, '\7');
  const uint64_t sum = xxh3(hello);
  Writer(hello).u64(sum);
  const auto greeting = decode_greeting(hello);
  REQUIRE(greeting);
  CHECK_FALSE(common_version(*greeting));
  std::string answer = "\xD7mneme\0\0\1\0\2\0\0\0\0\0"s + std::string(32, '\7') + "no";
  const uint64_t second = xxh3(answer);
  Writer(answer).u64(second);
  CHECK(is_refusal(answer));
  CHECK(decode_refusal(answer).value() == "no");
}

TEST_CASE("the encoding of the handshake in version 3 does not change", "[protocol]") {
  Pair pair(kSecrets, kSecrets);
  const std::string hello = pair.there.hello(some_hello());
  REQUIRE(pair.back.check_hello(hello));
  Answer no = some_answer();
  no.refusal = "no";
  const std::string answer = pair.back.answer(no);
  CHECK(hex(kThere) ==
        "d76d6e656d65030003000100000000000100000000000000020000000000000003000000000000000400000000000000"
        "00000000000000002d1fcb61187c3249");
  CHECK(hex(hello) ==
        "020000000000000088776655443322110200000000000000990000000000000003000000000000000fd223e66cced0bd"
        "c8af8c98e2acf857456388fabd3443b41b304d1d3d0232c8000000000000000000000000000000000000000000000000"
        "0000000000000000");
  CHECK(hex(answer) ==
        "01000200000000000500000000000000030000000000000007000000000000006e6ff7338de33d12a11e9d593955fa23"
        "b6c7ff55094e9b626f027edee1f3470338e0");
  CHECK(hex(as_text(pair.back.keys().connecting.body)) == "b2c0bd0e65b606db2900952732c18110");
}
