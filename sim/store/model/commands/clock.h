// Times in the model, in milliseconds since the Unix epoch. A log entry has an exact time. A client only knows that its
// command ran between request and reply, so each time is an interval:
//
//   SET k v PX 500   runs in [10, 14]     the deadline is in [510, 514]
//   PTTL k           runs in [100, 101]   the reply must be in [409, 414]
//
// Time stands still in a transaction, so there the same PTTL must give exactly 500.
#pragma once

#include <cstdint>
#include <optional>

namespace mneme::sim::types {

struct Range {
  int64_t least = 0;
  int64_t max_value = 0;

  Range widened(int64_t by) const { return {least - by, max_value + by}; }
  bool operator==(const Range&) const = default;
};

struct Moment {
  Range ms;
  uint64_t transaction = 0;  // The transaction from whose time this one is computed; 0 if none.

  bool is_tied_to(const Moment& other) const { return transaction != 0 && transaction == other.transaction; }
  Moment operator+(int64_t later_ms) const { return {{ms.least + later_ms, ms.max_value + later_ms}, transaction}; }
  Range operator-(const Moment& other) const {
    if (is_tied_to(other)) return {ms.least - other.ms.least, ms.least - other.ms.least};
    return {ms.least - other.ms.max_value, ms.max_value - other.ms.least};
  }
  bool operator==(const Moment&) const = default;
};

using Deadline = std::optional<Moment>;  // Nullopt means never.

// No clock fault comes near this error, and generated times to live that must outlast a run are ten times as long.
inline constexpr int64_t kLargestClockErrorMs = 10'000'000'000;

// When a command runs.
struct Clock {
  Moment now;
  int64_t wall_error_ms = kLargestClockErrorMs;  // The error of times of day, and of the idle times in streams.
  int64_t move_error_ms = 0;  // The error that a deadline gains when its value gets a key of another shard.
};

}  // namespace mneme::sim::types
