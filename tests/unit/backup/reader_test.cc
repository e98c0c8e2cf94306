// Tests that the reader accepts no backup that is damaged or incomplete.
#include "tests/test.h"
#include "tests/unit/backup/support.h"

using namespace mneme;
using namespace mneme::backup::testing;

TEST_CASE("an intact backup is read as it was written") {
  Sample sample;
  CHECK(sample.verified().value().encode() == sample.catalogue.encode());
  CHECK(sample.catalogue.keys() == 16);
}

TEST_CASE("a changed bit or length of any file is found, and the error names the file") {
  Sample sample;
  storage::testing::SplitMix random(1);
  for (const auto& [path, bytes] : sample.disk.contents) {
    const std::string intact = *bytes;
    for (int round = 0; round < 200; ++round, *bytes = intact) {
      const size_t at = random.below(intact.size());
      if (random.one_in(4))
        bytes->resize(random.one_in(2) ? at : intact.size() + 1 + at);
      else
        (*bytes)[at] = static_cast<char>(intact[at] ^ 1 << random.below(8));
      const auto verified = sample.verified();
      INFO(path << ", round " << round);
      REQUIRE_FALSE(verified.has_value());
      CHECK(verified.error().code == ErrorCode::kCorrupt);
      CHECK(verified.error().message.contains(path));
    }
  }
}

TEST_CASE("a catalogue with right checksums must still describe all data once") {
  Sample sample;
  kv::Manifest& manifest = sample.catalogue.shards[0].manifest;
  SECTION("a slot is missing") { manifest.summary.shard.slots.remove(shard::SlotRange{5, 6}); }
  SECTION("a shard is there twice") { sample.catalogue.shards.push_back(sample.catalogue.shards[0]); }
  SECTION("a run is missing") { manifest.runs.pop_back(); }
  SECTION("the runs have another order") { std::swap(manifest.runs.front(), manifest.runs.back()); }
  sample.store(sample.catalogue.encode());
  REQUIRE_FALSE(sample.verified().has_value());
  CHECK(sample.verified().error().code == ErrorCode::kCorrupt);
}

TEST_CASE("a later format is not taken for damage") {
  std::string bytes = Sample().catalogue.encode();
  bytes[16] = backup::kFormatVersion + 1;
  const auto decoded = backup::Catalogue::decode(with_checksums(bytes));
  REQUIRE_FALSE(decoded.has_value());
  CHECK(decoded.error().code == ErrorCode::kUnsupported);
}

TEST_CASE("no read that fails for lack of memory is taken for damage") {
  Sample sample(/*has_timed_fields=*/true);
  size_t reads = 0;
  size_t failing = 0;
  sample.disk.on_io = [&] { sample.disk.is_short_of_memory = ++reads == failing; };
  REQUIRE(sample.verified().has_value());
  for (failing = reads; failing > 0; --failing) {
    reads = 0;
    const auto verified = sample.verified();
    REQUIRE_FALSE(verified.has_value());
    INFO(verified.error().message);
    CHECK(verified.error().code == ErrorCode::kUnavailable);
  }
}
