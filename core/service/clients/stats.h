// The counters that INFO shows and CONFIG RESETSTAT sets back.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "core/base/time.h"
#include "core/kv/rows/command.h"
#include "core/service/clients/command_stats.h"
#include "core/service/clients/denial_log.h"

namespace mneme::node {

// Counts events, and gives their rate over the last 1.6 s, as Redis does for instantaneous_ops_per_sec.
class RateMeter {
 public:
  void add(Instant now, uint64_t events);
  uint64_t per_second(Instant now) const;

 private:
  static constexpr Duration kTick = 100ms;
  static constexpr size_t kTicks = 16;

  struct Tick {
    uint64_t number = 0;  // ticks since the clock's origin
    uint64_t events = 0;
  };
  static uint64_t tick_at(Instant now) { return static_cast<uint64_t>((now - Instant()) / kTick); }

  std::array<Tick, kTicks> ticks_;  // Indexed by the tick's number modulo kTicks.
};

// One direction of all clients' connections.
struct ClientTraffic {
  void add(size_t count) {
    bytes += count;
    ++transfers;
  }

  uint64_t bytes = 0;
  uint64_t transfers = 0;  // reads or writes
};

struct Stats {
  uint64_t connections = 0;
  uint64_t rejected_connections = 0;
  uint64_t commands = 0;
  RateMeter command_rate;
  CommandStats by_command;
  ClientTraffic received;
  ClientTraffic sent;
  uint64_t unknown_outcomes = 0;
  std::array<uint64_t, kDenialReasons.size()> denials{};  // Indexed by DenialReason.
  uint64_t error_replies = 0;
  // Counts by error prefix, for at most kMaxErrorPrefixes prefixes.
  std::map<std::string, uint64_t, std::less<>> errors;
  static constexpr size_t kMaxErrorPrefixes = 128;
  // Counters that other objects keep, as they were at the last CONFIG RESETSTAT.
  uint64_t expired_keys_at_reset = 0;
  uint64_t expired_fields_at_reset = 0;
  uint64_t evicted_keys_at_reset = 0;
  uint64_t evicted_clients_at_reset = 0;
  uint64_t discarded_values_at_reset = 0;
};

}  // namespace mneme::node
