// Trace: receives a node's log lines and the probes that it reaches.
//
// Tracing only observes: a node must behave the same whether or not anything is recorded.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "core/base/chance.h"

namespace mneme::env {

// kNotice: normal, but needed to understand what happened later, such as a new leader. `mneme replay --trace` prints
// lines of this level and above.
enum class Level : uint8_t { kDebug, kInfo, kNotice, kWarn, kError };

// What a log line reports, for `mneme explain` and `replay --trace`, which do not read the line's words.
struct TraceEvent {
  enum Kind : uint8_t {
    kNone,
    kBecameLeader,    // of `part`, in `term`
    kLostLeadership,  // of `part`
    kRoutine,         // happens in every run, so `replay --trace` needs -v to show it
    kPeerProblem,     // a connection to a peer fails; `replay --trace` shows a machine's first one
    // Only the simulator reports these.
    kProcessStarted,
    kProcessFailed,  // has ended by itself, with an error
    kAmbushLaid,     // a fault begins to wait; it has another line when it strikes
    kFaultOver,
    kCall,           // a client calls an operation: "calls GET k3"
    kReturn,         // "GET k3 -> 5"
    kFaultHarmless,  // the fault of the last line has found nothing to strike
  };
  static constexpr int64_t kUnplanned = -1;

  Kind kind = kNone;
  std::string part = {};  // of the system, as log lines name it: "group 2"
  uint64_t term = 0;
  int64_t planned = kUnplanned;  // of kCall and kReturn: the client's item of the plan, see sim::ClientOperation::nth
};

class Trace : public Probes {
 public:
  virtual bool wants(Level level) const = 0;
  // `area` is a string literal of at most 8 characters, such as "raft" or "wal".
  virtual void line(Level level, std::string_view area, std::string_view text) = 0;
  // The same for a line that reports an event.
  virtual void event_line(const TraceEvent& /*event*/, Level level, std::string_view area, std::string_view text) {
    line(level, area, text);
  }
};

// Writes one log line; formats the text only if the trace wants lines of this level.
template <class... Args>
void log(Trace& trace, Level level, std::string_view area, fmt::format_string<Args...> format, Args&&... args) {
  if (trace.wants(level)) trace.line(level, area, fmt::format(format, std::forward<Args>(args)...));
}

// The same for a line that reports an event:
//
//   log_event(env.trace, {TraceEvent::kBecameLeader, "lock 1", term}, Level::kNotice, "lock", "holds lock 1");
template <class... Args>
void log_event(Trace& trace, const TraceEvent& event, Level level, std::string_view area,
               fmt::format_string<Args...> format, Args&&... args) {
  if (trace.wants(level)) trace.event_line(event, level, area, fmt::format(format, std::forward<Args>(args)...));
}

}  // namespace mneme::env
