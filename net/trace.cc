#include "net/trace.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <cerrno>

#include "core/base/printable.h"

namespace mneme::net {

namespace {
std::string_view name_of(env::Level level) {
  switch (level) {
    case env::Level::kDebug: return "debug";
    case env::Level::kInfo: return "info";
    case env::Level::kNotice: return "notice";
    case env::Level::kWarn: return "warn";
    case env::Level::kError: return "error";
  }
  return "?";
}
}  // namespace

std::string format_line(WallTime time, env::Level level, std::string_view area, std::string_view text) {
  const int64_t ms = ((time.ms % 1000) + 1000) % 1000;
  const time_t seconds = (time.ms - ms) / 1000;
  tm utc{};
  ::gmtime_r(&seconds, &utc);
  std::string line =
      fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z {:<6} {:<8} {}", utc.tm_year + 1900, utc.tm_mon + 1,
                  utc.tm_mday, utc.tm_hour, utc.tm_min, utc.tm_sec, ms, name_of(level), area, text);
  for (char& c : line)
    if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) c = '?';
  return line;
}

LineOutput::LineOutput(int descriptor) : descriptor_(descriptor) {
  struct stat status {};
  socket_ = ::fstat(descriptor, &status) == 0 && S_ISSOCK(status.st_mode);
}

// Writes each line with one system call, so lines of several processes do not mix.
bool LineOutput::write(std::string line) {
  constexpr size_t kMostBytes = 4096;
  if (line.size() > kMostBytes) line.replace(kMostBytes - 1, std::string::npos, "\n");
  for (;;) {
    ssize_t written = -1;
    pollfd ready{.fd = descriptor_, .events = POLLOUT, .revents = 0};
    if (socket_)
      written = ::send(descriptor_, line.data(), line.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    else if (::poll(&ready, 1, 0) != 0)  // always true for a file
      written = ::write(descriptor_, line.data(), line.size());
    else
      return false;
    if (written >= 0 || errno != EINTR) return written >= 0;
  }
}

StderrTrace::StderrTrace(const env::Clock& clock, env::Level least)
    : clock_(clock), least_(least), output_(STDERR_FILENO) {}

void StderrTrace::line(env::Level level, std::string_view area, std::string_view text) {
  if (wants(level)) say(format_line(clock_.wall(), level, area, text));
}

void StderrTrace::reached(Probe probe) {
  ++reached_[static_cast<size_t>(probe)];
  if (announced_[static_cast<size_t>(probe)]) say(fmt::format("probe {}", name_of(probe)));
}

void StderrTrace::say(std::string_view text) {
  if (lost_ > 0) {
    const std::string missing =
        fmt::format("{} log lines were lost here, because the reader of the output was too slow", lost_);
    if (output_.write(format_line(clock_.wall(), env::Level::kWarn, "log", missing) + "\n")) lost_ = 0;
  }
  if (lost_ > 0 || !output_.write(printable(text) + "\n")) ++lost_;
}

}  // namespace mneme::net
