// Tests DUMP and RESTORE with the payloads of several servers, and with payloads that no server writes.
#include <boost/crc.hpp>

#include "core/kv/commands/dump/checksum.h"
#include "core/kv/commands/dump/primitives.h"
#include "tests/test.h"
#include "tests/unit/kv/host.h"
#include "tests/unit/kv/payloads.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

constexpr std::string_view kReadAnyType =
    "GET k;LRANGE k 0 -1;SMEMBERS k;HGETALL k;ZRANGE k 0 -1 WITHSCORES;XRANGE k - +;XPENDING k g - + 9";

void check_refused(const std::string& payload, const std::string& reason) {
  Driver d;
  d.run({"SET", "k", "old"});
  CHECK_THAT(d.run({"RESTORE", "k", "0", payload, "REPLACE"}), Catch::Contains(reason));
  CHECK(d.read({"GET", "k"}) == bulk("old"));
}

// The payload of kSampleStream after a change.
std::string changed_stream(void (*change)(dump::StreamContents&)) {
  Driver d;
  run_each(d, kSampleStream);
  const std::string payload = dump_of(d);
  dump::Budget budget{.limit = Tuning().restored_bytes};
  dump::Contents contents = dump::decode(payload, budget).value();
  change(contents.stream);
  return dump::encode(contents);
}

}  // namespace

TEST_CASE("the payloads of Redis and Valkey restore the values that their commands have made", "[kv][dump]") {
  for (const SamplePayload& sample : kSamplePayloads) {
    CAPTURE(sample.hex);
    Driver made;
    run_each(made, sample.commands);
    Driver restored;
    CHECK(restored.run({"RESTORE", "k", "0", from_hex(sample.hex)}) == kOk);
    CHECK(run_each(restored, kReadAnyType) == run_each(made, kReadAnyType));
  }
}

TEST_CASE("a value that is malformed or not supported is refused with its reason", "[kv][dump]") {
  const std::pair<const char*, const char*> cases[] = {
      {"", "ends too early"},
      {"00 0161 00", "bytes follow"},
      {"00 81ffffffffffffffff", "ends too early"},
      {"01 81ffffffffffffffff 0161", "ends too early"},
      {"01 00", "is empty"},
      {"12 01 02 07 07000000 0000 ff", "is empty"},
      {"02 02 0131 c001", "member occurs twice"},
      {"04 02 0161 0162 0161 0163", "field name occurs twice"},
      {"05 01 0161 000000000000f87f", "not a number"},
      {"03 01 0161 fd", "not a number"},
      {"0b 0a 00000000 01000000 0100", "intset has an unknown form"},
      {"10 09 09000000 0100 0101 ff", "ends too early"},
      {"14 09 09000000 0200 0101 ff", "wrong count"},
      {"14 09 09000000 0100 0102 ff", "wrong size"},
      {"00 c3 00 01", "wrong length"},
      {"00 c3 02 807fffffff 0061", "wrong length"},
      {"00 c3 02 03 2005", "damaged"},
      {"07 8145e25238df912c03", "module type ReJSON-RL are not supported"},
      {"19 0000000000000000 0d 0d000000 0300 0101 0201 0301 ff",
       "fields with a time to live"},  // Refused only at this cluster version.
      {"1a 00 00 0000 0000 0000 00 00 0101 01", "idempotent producers"},
      {"63", "type 99 in RDB version 10"},
  };
  for (const auto& [hex, reason] : cases) check_refused(dump::with_footer(from_hex(hex)), reason);
}

TEST_CASE("a stream whose parts contradict each other is refused", "[kv][dump]") {
  check_refused(changed_stream([](auto& s) { s.entries[1].id = s.entries[0].id; }), "do not ascend");
  check_refused(changed_stream([](auto& s) { s.entries[1].words = 0; }), "number of fields");
  check_refused(changed_stream([](auto& s) { ++s.extent.length; }), "wrong length");
  check_refused(changed_stream([](auto& s) { s.extent.entries_added = 1; }), "wrong length");
  check_refused(changed_stream([](auto& s) { s.extent.last_id = {2, 0}; }), "beyond its last id");
  check_refused(changed_stream([](auto& s) { s.groups.push_back({"g"}); }), "group name occurs twice");
  check_refused(changed_stream([](auto& s) { s.groups[0].consumers.push_back({"c"}); }), "consumer name occurs twice");
  check_refused(changed_stream([](auto& s) { s.groups[0].pending[1].id = {1, 1}; }), "do not ascend");
  const auto with_consumers = [](const std::string& hex) {  // Builds a stream with one group, in which 0-1 is pending.
    return dump::with_footer(from_hex(fmt::format("0f 00 00 0000 01 0167 0000 01 {:032} {:016} 01 {}", 1, 0, hex)));
  };
  check_refused(with_consumers("00"), "has no consumer");
  check_refused(with_consumers(fmt::format("01 0163 {:016} 01 {:032}", 0, 2)), "is not pending");
  check_refused(with_consumers(fmt::format("02 0163 {0:016} 01 {1:032} 0164 {0:016} 01 {1:032}", 0, 1)),
                "two consumers");
}

TEST_CASE("the checksum is that of Boost.CRC, also in two pieces", "[kv][dump]") {
  CHECK(dump::crc64("123456789") == 0xe9c6d914c4b8d9ca);
  for (std::string bytes; bytes.size() < 200; bytes += static_cast<char>(mix(bytes.size()))) {
    const size_t half = bytes.size() / 3;
    CHECK(dump::crc64(bytes.substr(half), dump::crc64(bytes.substr(0, half))) ==
          boost::crc<64, 0xad93d23594c935a9, 0, 0, true, true>(bytes.data(), bytes.size()));
  }
}

TEST_CASE("a short payload that stands for a huge value is refused", "[kv][dump]") {
  Host host;
  const auto restore_string = [&](size_t repetitions, uint32_t version) {
    std::string body = from_hex("00 c3");
    dump::put_length(body, 2 + 3 * repetitions);
    dump::put_length(body, 1 + 264 * repetitions);
    body += from_hex("00 61");
    for (size_t i = 0; i < repetitions; ++i) body.append("\xe0\xff\x00", 3);
    return host.run({{{"RESTORE", "k", "0", dump::with_footer(body)}}}, version).at(0);
  };
  CHECK_THAT(restore_string(200'000, kVersionWithPages - 1), Catch::Contains("size of 16777216 bytes"));
  CHECK_THAT(restore_string(2'000'000, kVersionWithPages), Catch::Contains("size of 268435456 bytes"));
  CHECK_THAT(restore_string(300'000, kVersionWithPages), Catch::Contains("size of 69206016 bytes"));
  host.limits = {.unit_kib = 16 * 1024};
  CHECK(restore_string(200'000, kVersionWithPages).starts_with(kOverrun));

  dump::Contents contents(Type::kList);
  contents.words.resize(16 * limits::kMiB / dump::Budget::kItemBytes + 1, "");
  const Words restore{"RESTORE", "k", "0", dump::encode(contents)};
  CHECK(host.run({{restore}}).at(0).starts_with(kOverrun));
  CHECK_THAT(host.run({{restore}}, kVersionWithPages - 1).at(0), Catch::Contains("unpacked value exceeds"));
  CHECK(host.driver.read({"DBSIZE"}) == integer(0));
}

TEST_CASE("RESTORE takes a payload of over 8 MiB back, and lets other fibers run meanwhile", "[kv][dump]") {
  const std::string fill = GENERATE("redis.call('setrange', 'k', 20000000, 'end')",
                                    "for i = 1, 9000 do redis.call('hset', 'k', i, ('v'):rep(2000)) end");
  Host host;
  host.limits = {.unit_kib = 256 * 1024};
  host.run({{lua(fill)}});
  const std::string payload = dump_of(host.driver);
  REQUIRE(payload.size() > 16 * limits::kMiB);
  host.pauses = 0;
  CHECK(host.run({{{"RESTORE", "k", "0", payload, "REPLACE"}}}).at(0) == kOk);
  CHECK(host.pauses > 50);
  CHECK((dump_of(host.driver) == payload));
}

TEST_CASE("RESTORE writes all of a stream or nothing, whatever the limit on collections is", "[kv][dump]") {
  Driver source;
  for (int i = 0; i < 400; ++i) run_each(source, "XADD k * f v");
  const std::string payload = dump_of(source);
  for (uint32_t kib = 12; kib < 20; ++kib) {
    Driver d;
    run_each(d, "XADD k * f v");
    std::string entry = d.batch().add({"RESTORE", "k", "0", payload, "REPLACE"}).finish();
    set_limits(entry, {.collection_kib = kib});
    CHECK(d.apply(entry).replies.at(0).starts_with(kib < 14 ? "-OOM" : "+OK"));
    CHECK(d.read({"XLEN", "k"}) == integer(kib < 14 ? 1 : 400));
  }
}

TEST_CASE("the times in a payload and behind ABSTTL are those of the wall clock", "[kv][dump]") {
  Driver source;
  source.wall_ahead = 7000;
  run_each(source, kSampleStream);
  Driver d;
  d.wall_ahead = 9000;
  CHECK(d.run({"RESTORE", "k", std::to_string(d.now + 9500), dump_of(source), "ABSTTL"}) == kOk);
  CHECK(d.run({"PTTL", "k"}) == integer(500));
  CHECK(run_each(d, "XINFO STREAM k FULL") == run_each(source, "XINFO STREAM k FULL"));
  CHECK(run_each(d, "XINFO CONSUMERS k g").ends_with(integer(2000)));
}

TEST_CASE("a payload with random damage is refused without a change, or gives a sound value", "[kv][dump]") {
  SplitMix random(1);
  for (const std::string& sample : sample_bodies()) {
    for (int round = 0; round < 30; ++round) {
      std::string body = sample;
      if (round > 0) body.replace(random.below(body.size()), 1, random.below(3), static_cast<char>(random.below(256)));
      if (const char* broken = broken_property_of_restore(body))
        FAIL(fmt::format("{}: {:02x}", broken, fmt::join(as_bytes(body), "")));
    }
  }
}
