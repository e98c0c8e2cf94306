// The interface through which commands read and change the keys of a shard. Table (table.h) implements it in memory.
//
// Log time. Keys expire by log time, a clock in milliseconds that only log entries advance. It started at the wall
// clock of the first leader and runs at the rate of true time, even when wall clocks are changed
// (core/replica/log_clock.h). A key exists while its expire_at_ms is 0 or greater than log time. After that no call
// returns it, even if its memory is not freed yet.
//
// Wall clock. Commands that name a time of day, such as EXPIREAT, convert it to log time with wall_minus_log_ms(), the
// wall clock minus log time. Each log entry carries the leader's wall clock. wall_minus_log_ms() changes only if it is
// wrong by more than kMaxWallDeviationMs, so EXPIRETIME normally returns exactly the time that EXPIREAT has set.
//
// Scan position. SCAN visits keys in the order of their scan positions. A position is a hash of the whole key, so hash
// tags and common prefixes do not crowd keys together, and it is the same in every store. Clients hold positions in
// their cursors, so all releases must compute the same positions.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace mneme::kv {

// The type of a value. The numbers are part of the checkpoint format.
enum class Kind : uint8_t {
  kString = 0,
  kNum = 1,  // a 32-bit integer that was set as a number (MNEME.SETNUM); stored as decimal text
};

inline constexpr int64_t kMaxWallDeviationMs = 250;

inline constexpr unsigned kScanPositionBits = 26;
inline constexpr uint32_t kScanPositions = uint32_t{1} << kScanPositionBits;

struct Value {
  Kind kind = Kind::kString;
  std::string_view bytes;
  int64_t expire_at_ms = 0;  // log time; 0: never

  bool operator==(const Value&) const = default;
};

class Store {
 public:
  virtual ~Store() = default;

  // The view of the bytes is valid until the key changes.
  virtual std::optional<Value> find(std::string_view key) const = 0;

  // Sets value and expiry. `value.bytes` may be a view of another key's value in this store.
  virtual void put(std::string_view key, const Value& value) = 0;
  // The key must exist.
  virtual void set_expiry(std::string_view key, int64_t expire_at_ms) = 0;
  // False if the key does not exist.
  virtual bool erase(std::string_view key) = 0;
  virtual void clear() = 0;

  // Visits the keys from `from` on, in byte order, until the visitor returns false.
  using Visitor = std::function<bool(std::string_view key, const Value& value)>;
  virtual void visit(std::string_view from, const Visitor& visitor) const = 0;
  // Visits the keys by scan position, from the position `from` on. Once the visitor has returned false, it gets only
  // the remaining keys of the same position. May also stop early, to bound the work. Returns the first position that
  // was not visited, which is greater than `from`; kScanPositions: no keys are left.
  virtual uint32_t visit_positions(uint32_t from, const Visitor& visitor) const = 0;

  // A key chosen by the number `pick`; nothing if the store is empty.
  virtual std::optional<std::string> key_at_random(uint64_t pick) const = 0;

  virtual size_t size() const = 0;
  virtual size_t size_of_slot(uint16_t slot) const = 0;
  // Visits the keys of a hash slot, in byte order, until the visitor returns false. May take as long as visit("").
  virtual void visit_slot(uint16_t slot, const Visitor& visitor) const = 0;
  // The log time at which the next key expires; INT64_MAX: no key has an expiry.
  virtual int64_t next_expiry_ms() const = 0;

  int64_t log_time_ms() const { return log_time_ms_; }
  int64_t wall_minus_log_ms() const { return wall_minus_log_ms_; }

 protected:
  int64_t log_time_ms_ = 0;
  int64_t wall_minus_log_ms_ = 0;
};

}  // namespace mneme::kv
