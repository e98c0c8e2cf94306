// The trace of a real node: writes log lines to stderr, and counts probes.
//
//     2026-03-01T12:00:00.123Z info  raft     term 7: leader is n2
//     {"time":"2026-03-01T12:00:00.123Z","level":"info","area":"raft","message":"term 7: leader is n2"}
//
// A line has the time (UTC), the level, the area and the text. Writing never blocks the node: if the reader of stderr
// is too slow, lines are dropped, and the next line that can be written is preceded by their number.
#pragma once

#include <string>
#include <string_view>

#include "core/env/clock.h"
#include "core/env/trace.h"

namespace mneme::net {

// Formats a line, without the newline. Control characters become '?', so text from clients or peers cannot add lines.
std::string format_line(WallTime time, env::Level level, std::string_view area, std::string_view text);
// The same as a JSON object, whatever bytes `text` has. The message is printable(text), shortened to fit a LineOutput.
std::string format_json_line(WallTime time, env::Level level, std::string_view area, std::string_view text);

// The level with this name in lines; kError for other names.
env::Level level_named(std::string_view name);

enum class LogFormat : uint8_t { kText, kJson };

// Writes lines to a descriptor without ever blocking.
class LineOutput {
 public:
  // Does not take ownership of the descriptor.
  explicit LineOutput(int descriptor);
  // `line` ends with a newline. False: the line was dropped. Lines are cut at 4096 bytes, because a pipe accepts up to
  // so many bytes completely or not at all (pipe(7)).
  bool write(std::string line);

 private:
  const int descriptor_;
  bool socket_;
};

class StderrTrace final : public env::Trace {
 public:
  // Writes lines of level `least` and above. `clock` must outlive this object.
  StderrTrace(const env::Clock& clock, env::Level least, LogFormat format = LogFormat::kText);

  bool wants(env::Level level) const override { return level >= least_; }
  void line(env::Level level, std::string_view area, std::string_view text) override;
  // Writes `text` as a line without time, level and area. In JSON, it is a notice of the area "node".
  void say(std::string_view text);
  void reached(Probe probe) override;
  // From now on writes the line "probe NAME" whenever this probe is reached.
  void announce(Probe probe) { announced_[static_cast<size_t>(probe)] = true; }

  uint64_t count(Probe probe) const { return reached_[static_cast<size_t>(probe)]; }

 private:
  std::string formatted(env::Level level, std::string_view area, std::string_view text) const;
  void write(const std::string& line);

  const env::Clock& clock_;
  const env::Level least_;
  const LogFormat format_;
  LineOutput output_;
  uint64_t lost_ = 0;  // lines dropped since the last one that was written
  ProbeCounts reached_{};
  std::array<bool, std::tuple_size_v<ProbeCounts>> announced_{};
};

}  // namespace mneme::net
