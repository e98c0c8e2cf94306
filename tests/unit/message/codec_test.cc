// The formats of the message layer: structs, frames and files.
#include "core/message/file.h"
#include "core/message/frame.h"
#include "tests/one_machine.h"
#include "tests/test.h"
#include "tests/unit/message/sample.h"

using namespace mneme;
using namespace mneme::message;
using namespace mneme::testing;
using namespace std::string_literals;

namespace {

struct Put {
  std::string key;
  std::optional<int16_t> value;
};
struct Renamed {
  static constexpr std::string_view kName = "Former";
};
static_assert(request_name<Put>() == "Put" && request_name<Renamed>() == "Former");

}  // namespace

TEST_CASE("a request has the documented bytes", "[codec]") {
  CHECK(encode_frame({.id = 2, .name = "Put", .body = encode(Put{"k", 5})}) ==
        "\xa7\0\3\x08\0\0\0\2\0\0\0\0\0\0\0Put\1\0\0\0k\1\5\0"s);
}

TEST_CASE("a value decodes from its bytes, and not from fewer or more", "[codec]") {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    INFO("seed " << seed);
    const std::string bytes = encode(sample(seed));
    REQUIRE(decode<Sample>(bytes).value() == sample(seed));
    REQUIRE_FALSE(decode<Sample>(bytes + '\0'));
    for (size_t size = 0; size < bytes.size(); ++size) REQUIRE_FALSE(decode<Sample>(bytes.substr(0, size)));
  }
}

TEST_CASE("bytes that no encoder writes are refused", "[codec]") {
  CHECK_FALSE(decode<bool>("\2"));
  CHECK_FALSE(decode<decltype(Sample::choice)>("\3"));
  CHECK_FALSE(decode<std::set<uint16_t>>("\2\0\0\0aaaa"s));
}

TEST_CASE("few bytes cannot take much memory, time or stack", "[codec]") {
  CHECK_FALSE(decode<std::vector<Renamed>>("\xff\xff\xff\xff"));
  CHECK(decode<std::vector<std::optional<Sample>>>(encode(std::string(100, '\0'))));
  CHECK_FALSE(decode<std::vector<std::optional<Sample>>>(encode(std::string(100'000, '\0'))));
  std::string nested = encode(0);
  for (size_t depth = 1; depth < kMaxNesting; ++depth) nested.insert(0, encode(1));
  CHECK(decode<Tree>(nested));
  CHECK_FALSE(decode<Tree>(encode(1) + nested));
}

TEST_CASE("a description is one short line", "[codec]") {
  CHECK(describe(std::vector<Put>{{"a\n", -1}, {}}) == R"([Put{"a\n", -1}, Put{"", none}])");
  CHECK(describe(Put{std::string(1000, 'x')}).size() == kMaxDescriptionBytes + 3);
}

TEST_CASE("a frame is taken once it is whole, and refused once its header is wrong", "[codec]") {
  const std::string whole = encode_frame({.id = 7, .name = "N", .body = "body"});
  const auto take = [](std::string_view bytes, size_t limit) { return take_frame(bytes, limit); };
  for (size_t size = 0; size < whole.size(); ++size) CHECK_FALSE(take(whole.substr(0, size), 4).value());
  CHECK(encode_frame(take(whole + whole, 4).value().value()) == whole);
  CHECK(take(whole.substr(0, 7), 3).error().code == ErrorCode::kTooLarge);
  CHECK(take("G", 4).error().code == ErrorCode::kInvalid);
}

TEST_CASE("a value that was saved or loaded survives kills and power losses", "[file]") {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    INFO("seed " << seed);
    OneMachine one(seed);
    int known = 0;
    const auto recover = [&](Env& env) -> Result<void> {
      const int loaded = TRY(load<int>(env.disk, "count"));
      CHECK(loaded >= known);
      known = loaded;
      return {};
    };
    one.run([&] {
      one.start([&](Env& env) -> Result<void> {
        for (;; ++known) TRY(save(env.disk, "count", known + 1));
      });
      REQUIRE(one.wait_until([&] { return known > 0; }));
      one.world().sleep_for(static_cast<sim::WorldTime>(seed) * 77'000);
      for (const auto crash : {sim::CrashKind::kKill, sim::CrashKind::kPowerLoss}) {
        one.crash(crash);
        CHECK(one.process(recover));
      }
    });
  }
}

TEST_CASE("only a missing file gives the default value", "[file]") {
  OneMachine one;
  const auto program = [](Env& env) -> Result<void> {
    TRY(env.disk.make_dir("d"));
    CHECK(load<int>(env.disk, "d/f").value() == 0);
    TRY(save(env.disk, "d/f", Put{"k"}));
    CHECK(load<int>(env.disk, "d/f").error().code == ErrorCode::kInvalid);
    for (const std::string_view content : {"", "twelve bytes"}) {
      TRY(env::replace_file(env.disk, "d", "f", as_bytes(content)));
      CHECK(load<int>(env.disk, "d/f").error().code == ErrorCode::kCorrupt);
    }
    return {};
  };
  one.run([&] { CHECK(one.process(program)); });
}

TEST_CASE("a value that could not be loaded does not replace the file", "[file]") {
  using Pages = std::vector<std::optional<std::array<char, 4096>>>;
  OneMachine one;
  const auto program = [](Env& env) -> Result<void> {
    TRY(save(env.disk, "f", Pages(3)));
    CHECK(save(env.disk, "f", Pages(300)).error().code == ErrorCode::kTooLarge);
    CHECK(load<Pages>(env.disk, "f").value().size() == 3);
    return {};
  };
  one.run([&] { CHECK(one.process(program)); });
}
