// Tests which generations a place with --keep-for keeps.
#include "core/backup/retention.h"

#include "tests/test.h"
#include "tests/unit/backup/support.h"

using namespace mneme;

namespace {
constexpr int64_t kMinuteMs = 60'000, kHourMs = 60 * kMinuteMs, kDayMs = 24 * kHourMs;
}

TEST_CASE("frequent backups are thinned to minutes, hours and days") {
  storage::testing::SplitMix random(1);
  std::vector<int64_t> times;
  for (int64_t now = 0; now < 40 * kDayMs; now += kMinuteMs - 500 + static_cast<int64_t>(random.below(1000))) {
    times.insert(times.begin(), now);
    const std::vector<bool> kept = backup::kept_generations(times, 30 * kDayMs);
    for (size_t nth = 0; const int64_t time : std::exchange(times, {}))
      if (kept[nth++]) times.push_back(time);
  }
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
