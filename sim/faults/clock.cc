// Faults of clocks: a monotonic clock runs too fast, too slowly or not at all; a wall clock jumps.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/faults/faults.h"

namespace mneme::sim {

namespace {

constexpr int64_t kFastestClock = 50'000;  // ppm
constexpr WorldTime kLongRun = 600'000 * kMillisecond;

class Drift final : public MachineFault {
 public:
  bool draw(const FaultDraws& d) override {
    d.aim_at_exposed(*this);
    duration = d.lasting(500, 10'000);
    const int64_t loses = d.options["drift"];
    const int64_t gains = std::min(loses, kFastestClock);
    ppm_ = static_cast<int32_t>(static_cast<int64_t>(d.between(0, static_cast<uint64_t>(loses + gains), 5)) - loses);
    if (d.chance(150'000, 6)) ppm_ = d.targets.slowest_clock;
    // In a long run a fast clock stays fast for long, so that errors add up as they do in days on real machines.
    if (ppm_ > 0 && d.targets.until >= kLongRun) duration = std::max(duration, (d.targets.until - at) / 2);
    return true;
  }
  void strike(Faults& run) const override { run.drift(*this, ppm_); }
  std::string text() const override {
    return fmt::format("clock of {} drifts by {} ppm for {}", name(), ppm_, format_seconds(duration));
  }
  void parameters(FaultParameters& p) override {
    MachineFault::parameters(p);
    p.number("ppm", ppm_, -1'000'000, kFastestClock);
  }

 private:
  int32_t ppm_ = 0;
};

class WallJump final : public MachineFault {
 public:
  bool draw(const FaultDraws& d) override {
    d.aim_at_exposed(*this);
    const auto seconds = static_cast<int64_t>(d.between(1, 100'000, 5));
    seconds_ = d.chance(500'000, 6) ? seconds : -seconds;
    return true;
  }
  void strike(Faults& run) const override { run.machine(server).jump_wall(seconds_ * 1000); }
  std::string text() const override { return fmt::format("wall clock of {} jumps by {} s", name(), seconds_); }
  void parameters(FaultParameters& p) override {
    MachineFault::parameters(p);
    p.number("seconds", seconds_, -100'000'000, 100'000'000);
  }

 private:
  int64_t seconds_ = 0;
};

constexpr FaultKind kClockFaults[] = {
    fault_kind<Drift>(14,
                      {"faults", "clock_drifts", "", 0, 1000, 0, 3, "times that a monotonic clock drifts for a while"},
                      {"faults", "drift", "ppm", 0, 1000000, 50000, 50000,
                       "maximum drift, at most 50000 if the clock is fast; now and then a clock stands still"}),
    fault_kind<WallJump>(15, {"faults", "clock_jumps", "", 0, 1000, 0, 3, "jumps of a wall clock"}),
};

}  // namespace

std::span<const FaultKind> clock_faults() { return kClockFaults; }

}  // namespace mneme::sim
