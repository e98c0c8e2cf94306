// Tests which generations a place without --keep keeps.
#include "core/backup/retention.h"

#include "tests/test.h"
#include "tests/unit/backup/support.h"

using namespace mneme;

namespace {
constexpr int64_t kMinuteMs = 60'000, kHourMs = 60 * kMinuteMs, kDayMs = 24 * kHourMs;

void add_and_thin(std::vector<backup::GenerationFacts>& place, backup::GenerationFacts newest) {
  place.insert(place.begin(), newest);
  const std::vector<bool> kept = backup::kept_generations(place, 30 * kDayMs);
  for (size_t nth = 0; const backup::GenerationFacts one : std::exchange(place, {}))
    if (kept[nth++]) place.push_back(one);
}
}  // namespace

TEST_CASE("backups after a FLUSHALL do not thin out the last one before it") {
  for (const uint64_t keys_afterwards : {0, 3}) {
    std::vector<backup::GenerationFacts> place;
    add_and_thin(place, {0, 900});
    add_and_thin(place, {20 * kMinuteMs, 1000});
    for (int64_t now = 30 * kMinuteMs; now < 40 * kDayMs; now += kHourMs) {
      add_and_thin(place, {now, keys_afterwards});
      const bool is_kept = std::ranges::count(place, 1000U, &backup::GenerationFacts::keys) == 1;
      CHECK(is_kept == (keys_afterwards == 0 || now < 30 * kDayMs));
    }
  }
}

TEST_CASE("the last backup before a FLUSHALL stays although an earlier one was fuller, and the keys come back") {
  constexpr int64_t kFlushedMs = 2 * kDayMs + 890 * kMinuteMs;
  std::vector<backup::GenerationFacts> place{{0, 5000}};
  for (int64_t now = kMinuteMs; now < 6 * kDayMs; now += kMinuteMs)
    add_and_thin(place, {now, now <= kFlushedMs ? 1000 : static_cast<uint64_t>((now - kFlushedMs) / kMinuteMs)});
  CHECK(std::ranges::count(place, kFlushedMs, &backup::GenerationFacts::began_ms) == 1);
}

TEST_CASE("frequent backups are thinned to minutes, hours and days") {
  storage::testing::SplitMix random(1);
  std::vector<backup::GenerationFacts> place;
  for (int64_t now = 0; now < 40 * kDayMs; now += kMinuteMs - 500 + static_cast<int64_t>(random.below(1000)))
    add_and_thin(place, {now, 1});
  std::vector<int64_t> times;
  times.reserve(place.size());
  for (const backup::GenerationFacts& one : place) times.push_back(one.began_ms);
  CHECK(times.size() <= 61 + 24 + 30);
  CHECK((times.front() - times.back()) / kDayMs == 29);
  for (size_t nth = 1; nth < times.size(); ++nth) {
    const int64_t age = times.front() - times[nth];
    CHECK(times[nth - 1] - times[nth] < (age < kHourMs ? 0 : age < kDayMs ? kHourMs : kDayMs) + 2 * kMinuteMs);
  }
}

TEST_CASE("thinned generations keep their numbers, and the last one survives an outage") {
  const backup::testing::Sample sample;
  backup::Catalogue last = sample.catalogue;
  last.began = {0};
  last.keep_for_ms = 7 * kDayMs;
  const auto take_at = [&](int64_t ms) {
    backup::Catalogue next = sample.catalogue;
    next.began = {ms};
    REQUIRE(next.follow(last).has_value());
    last = backup::Catalogue::decode(next.encode()).value();
  };
  for (const int64_t ms : {kMinuteMs, 2 * kMinuteMs, 2 * kHourMs}) take_at(ms);
  CHECK(last.only_generation(1).value().began.ms == 0);
  CHECK(last.only_generation(2).error().message.contains("thinned"));
  CHECK(last.only_generation(3).value().began.ms == 2 * kMinuteMs);
  take_at(100 * kDayMs);
  CHECK(last.only_generation(1).error().message.contains("the oldest is 4"));
}
