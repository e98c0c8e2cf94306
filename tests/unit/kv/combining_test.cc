// Tests the guards of the commands that combine keys: SORT, BITOP and those on HyperLogLogs.
#include "core/kv/commands/hyperloglog/sketch.h"
#include "core/kv/replies/errors.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

TEST_CASE("SORT refuses a computed key of another shard, and stores nothing", "[kv]") {
  Driver d;
  d.run({"RPUSH", "{b}list", "1"});
  d.run({"MSET", "{a}1", "far", "{b}1", "near"});
  REQUIRE(slot_of("b") < slot_of("a"));
  const SplitRequest split{d.machine().shard().epoch, slot_of("a"), GroupId(9), shard::OperationId(5), "members"};
  REQUIRE(d.run(split_command(split)) == kOk);
  CHECK(d.read({"SORT_RO", "{b}list", "GET", "{b}*"}) == "*1\r\n" + bulk("near"));
  CHECK(d.run({"SORT", "{b}list", "GET", "{a}*", "STORE", "{b}1"}) == error(kCrossSlot));
  CHECK(d.read({"GET", "{b}1"}) == bulk("near"));
}

TEST_CASE("a command that reads one large value again and again meets a limit", "[kv]") {
  Driver d;
  d.run({"SETBIT", "v1", "8000000", "1"});
  Words bitop{"BITOP", "OR", "result"};
  bitop.resize(2000, "v1");
  Words push{"RPUSH", "list"};
  push.resize(2000, "1");
  d.run(push);
  CHECK(d.run(bitop).starts_with("-ERR command exceeds maximum allowed work"));
  CHECK(d.run({"SORT", "list", "BY", "v*", "ALPHA"}).starts_with("-ERR command exceeds maximum allowed work"));
  CHECK(d.run({"SORT", "list", "GET", "v*"}) == error(kReplyTooLong));
  Words multiplied{"SORT", "list", "STORE", "result"};
  for (int i = 0; i < 500; ++i) multiplied.insert(multiplied.end(), {"GET", "#"});
  CHECK(d.run(multiplied).starts_with("-ERR command exceeds maximum allowed work"));
  CHECK(d.read({"EXISTS", "result"}) == integer(0));
}

TEST_CASE("a damaged HyperLogLog is refused, or is a sketch like any other", "[kv]") {
  using hyperloglog::Sketch;
  SplitMix random(1);
  Sketch sketch;
  int refused = 0;
  constexpr int kRounds = 200;
  for (int round = 0; round < kRounds; ++round) {
    for (int i = 0; i < 10; ++i) sketch.add(fmt::format("{} {}", round, i));
    std::string bytes = sketch.encode();
    REQUIRE(Sketch::decode(bytes).value().estimate() == sketch.estimate());
    bytes[random.below(bytes.size())] = static_cast<char>(random.below(256));
    if (random.one_in(4)) bytes.resize(random.below(2 * bytes.size()), '\x7f');
    if (const Result<Sketch> damaged = Sketch::decode(bytes)) {
      REQUIRE(Sketch::decode(damaged->encode()).value().estimate() == damaged->estimate());
    } else {
      ++refused;
    }
  }
  CHECK((refused > 0 && refused < kRounds));
  const std::string saturated = sketch.encode().substr(0, 16) + std::string(12288, '\xff');
  CHECK(Sketch::decode(saturated).value().estimate() == INT64_MAX);
}
