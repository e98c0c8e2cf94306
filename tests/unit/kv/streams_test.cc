// Tests what a comparison with Redis cannot show of streams: their layout, their clocks, their writes and their limits.
#include "core/kv/commands/streams/layout.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

const Words kCreateGroup{"XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"};
const Words kReadNew{"XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"};

// The fields of the stream "s", as "name=value" in hexadecimal.
Words stored_fields(Driver& d) {
  Words fields;
  d.machine()
      .table()
      .collection("s", Type::kStream)
      ->visit_ranks(0, SIZE_MAX, Direction::kForward, Viewed::kInPassing, [&](FieldView field) {
        fields.push_back(
            fmt::format("{:02x}={:02x}", fmt::join(as_bytes(field.name), ""), fmt::join(as_bytes(field.value), "")));
        return true;
      });
  return fields;
}

}  // namespace

TEST_CASE("ids of entries keep their value and order as text and as stored bytes", "[kv]") {
  using namespace streams;
  SplitMix random(1);
  const auto number = [&] { return (random.one_in(4) ? 240 : UINT64_MAX >> random.below(64)) + random.below(3) - 1; };
  for (int i = 0; i < 2000; ++i) {
    const EntryId a{number(), number()};
    const EntryId b{random.one_in(2) ? a.ms : number(), number()};
    REQUIRE(parse_id(fmt::format("{}-{}", a.ms, a.sequence)).value() == a);
    REQUIRE(streams::Decoder(encoded(a)).id() == a);
    REQUIRE((encoded(a) < encoded(b)) == (a < b));
  }
}

TEST_CASE("a stream has the specified fields, and a removed group leaves none", "[kv]") {
  Driver d;
  d.now = 0x1234;
  d.run({"XADD", "s", "MAXLEN", "~", "1", "256-1", "a", "bc"});
  const std::string entry = "f9010009=0a09610a6263";
  CHECK(stored_fields(d) == Words{entry});
  d.run(kCreateGroup);
  d.run(kReadNew);
  const std::string header = "00=08080808080a";
  CHECK(stored_fields(d) == Words{header, "0167=09f90100090a", "020963=0af91234", "030a=63", "0409f9010009=0af9123409",
                                  "050af9010009=", entry});
  d.run({"XGROUP", "DESTROY", "s", "g"});
  CHECK(stored_fields(d) == Words{header, entry});
}

TEST_CASE("an entry that another shard's clock has delivered a moment ahead can be claimed", "[kv]") {
  using namespace streams;
  Driver d;
  d.cluster_version = kClusterVersion;
  d.run({"XADD", "s", "1-0", "a", "b"});
  d.run(kCreateGroup);
  d.run(kReadNew);
  constexpr uint64_t kGroup = 1, kConsumer = 2, kDeliveries = 1;
  Table& table = d.machine().table();
  table.set_field("s", Type::kStream, encoded(Section::kPending, kGroup, EntryId{1, 0}),
                  encoded(kConsumer, table.log_time_ms() + 10, kDeliveries));
  table.journal.commit();
  CHECK(d.run({"XPENDING", "s", "g", "-", "+", "1"}).ends_with(":0\r\n:1\r\n"));
  CHECK(d.run({"XCLAIM", "s", "g", "other", "0", "1-0", "JUSTID"}) == "*1\r\n$3\r\n1-0\r\n");
}

TEST_CASE("ids follow the wall clock only forwards, and idle times do not follow it", "[kv]") {
  Driver d;
  d.now = 100'000;
  d.run(kCreateGroup);
  CHECK(d.run({"XADD", "s", "*", "a", "1"}) == bulk("100000-0"));
  d.run(kReadNew);
  d.now += 7;
  d.wall_ahead = -50'000;
  CHECK(d.run({"XADD", "s", "*", "a", "1"}) == bulk("100000-1"));
  d.wall_ahead = 50'000;
  CHECK(d.run({"XADD", "s", "*", "a", "1"}) == bulk("150007-0"));
  CHECK(d.read({"mneme.lastid", "s"}, 0, Sender::kNode) == bulk("150007-0"));
  CHECK(d.read({"mneme.unread", "s", "g"}, 0, Sender::kNode) == integer(2));
  CHECK(d.run({"XCLAIM", "s", "g", "c", "8", "100000"}) == "*0\r\n");
  CHECK(d.run({"XCLAIM", "s", "g", "c", "7", "100000", "TIME", "150004"}).starts_with("*1"));
  CHECK(d.read({"XPENDING", "s", "g", "-", "+", "1"}, d.now + 10).ends_with(integer(13) + integer(2)));
}

TEST_CASE("XREADGROUP that finds nothing wakes no waiting client", "[kv]") {
  struct Changes final : ReplySink {
    void reply(size_t /*position*/, Execution /*outcome*/, std::string_view /*reply*/) override {}
    bool wants_changed_keys() const override { return true; }
    void announce(Effects& effects, std::optional<size_t> /*position*/) override {
      any |= !effects.changed_keys.empty();
    }
    bool any = false;
  };
  Driver d;
  d.run(kCreateGroup);
  d.run({"XADD", "s", "*", "a", "1"});
  for (const bool finds_entry : {true, false}) {
    ++d.now;
    Changes changes;
    REQUIRE(apply_fully(d.machine(), d.batch().add(kReadNew).finish(), changes));
    CHECK(changes.any == finds_entry);
  }
}

TEST_CASE("large entries are delivered in several replies, and trimmed one by one", "[kv]") {
  Driver d;
  d.run(kCreateGroup);
  const std::string large(limits::kFullDeliveryBytes / 3, 'x');
  for (const char* id : {"1", "2", "3"}) d.run({"XADD", "s", id, "a", large});
  d.run({"XADD", "s", "4", "a", "small"});
  CHECK(d.run(kReadNew).starts_with("@1\r\n" + bulk("s") + "*3\r\n"));
  CHECK(d.read({"XPENDING", "s", "g"}).starts_with("*4\r\n:3\r\n"));
  CHECK(d.run(kReadNew).ends_with(bulk("small")));
  CHECK(d.run({"XAUTOCLAIM", "s", "g", "other", "0", "-"}).starts_with("*3\r\n" + bulk("4-0") + "*3\r\n"));
  CHECK(d.run({"XTRIM", "s", "MAXLEN", "~", "3"}) == integer(1));
}
