// The records behind COMMANDLOG, SLOWLOG and LATENCY, and their settings. All belong to one node, and last until it
// ends.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "core/env/clock.h"
#include "core/kv/rows/command.h"

namespace mneme::node {

struct Client;

// The parameters of CONFIG, with the names and defaults of Redis.
struct LatencySettings {
  int64_t slower_than_us = 10'000;             // slowlog-log-slower-than; -1: off
  int64_t slow_log_length = 128;               // slowlog-max-len
  int64_t request_larger_than = limits::kMiB;  // commandlog-request-larger-than; -1: off
  int64_t large_requests_length = 128;
  int64_t reply_larger_than = limits::kMiB;
  int64_t large_replies_length = 128;
  int64_t threshold_ms = 0;  // latency-monitor-threshold; 0: off
  bool is_tracking = true;   // latency-tracking: calls and durations are counted by command
};

struct LoggedCommand {
  int64_t id = 0;
  int64_t at_s = 0;                // Unix time
  int64_t amount = 0;              // microseconds, or bytes
  std::vector<std::string> words;  // shortened, and without passwords
  std::string address;
  std::string client_name;
};

struct CommandLog {
  std::deque<LoggedCommand> entries;  // newest first
  int64_t next_id = 0;
};

// The times at which one kind of event has reached LatencySettings::threshold_ms.
struct Spikes {
  struct Sample {
    int64_t at_s = 0;
    int64_t ms = 0;  // the longest in that second
  };
  std::deque<Sample> samples;  // oldest first; never empty
  int64_t longest_ms = 0;      // Includes samples that were dropped.
};

// The events of LATENCY, as Redis names them.
inline constexpr std::string_view kCommandEvent = "command";
inline constexpr std::string_view kFastCommandEvent = "fast-command";
inline constexpr std::string_view kSyncEvent = "aof-fsync-always";

class Latency {
 public:
  static constexpr size_t kMaxSlowCommands = 4096;  // Per log, whatever its setting says. Each takes up to 7 KiB.
  static constexpr size_t kMaxSamples = 160;        // Per event.

  explicit Latency(const env::Clock& clock) : clock_(clock) {}

  bool is_slow(Duration taken) const { return settings.slower_than_us >= 0 && taken / 1us >= settings.slower_than_us; }
  bool is_spike(Duration taken) const { return settings.threshold_ms > 0 && taken / 1ms >= settings.threshold_ms; }
  void log_slow(const Client& client, const kv::CommandSpec& spec, kv::Args args, Duration taken);
  void log_if_large(const Client& client, const kv::CommandSpec& spec, kv::Args args, size_t reply_bytes);
  // Adds a sample if is_spike(taken). `event` is one of the constants above.
  void note(std::string_view event, Duration taken);
  int64_t slow_commands() const { return slow_log.next_id; }  // The number ever logged.

  LatencySettings settings;
  CommandLog slow_log;
  CommandLog large_requests;
  CommandLog large_replies;
  std::map<std::string_view, Spikes> events;

 private:
  void add(CommandLog& log, int64_t length, int64_t amount, const Client& client, const kv::CommandSpec& spec,
           kv::Args args);

  const env::Clock& clock_;
};

}  // namespace mneme::node
