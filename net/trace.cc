#include "net/trace.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <nlohmann/json.hpp>

#include "core/base/printable.h"
#include "net/utc_text.h"

namespace mneme::net {

namespace {
constexpr size_t kMostLineBytes = 4096;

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

std::string time_stamp(WallTime time) {
  return fmt::format("{}.{:03}Z", utc_text(time.ms, "%FT%T"), ((time.ms % 1000) + 1000) % 1000);
}

// Cuts printable text between two characters if its escaped form does not fit a line that has `used` other bytes.
std::string shortened_for_json(std::string text, size_t used) {
  for (size_t i = 0; i < text.size(); ++i) {
    const bool begins_character = (static_cast<unsigned char>(text[i]) & 0xc0) != 0x80;
    if (begins_character && used > kMostLineBytes) return text.substr(0, i) + "...";
    used += text[i] == '"' || text[i] == '\\' ? 2 : 1;
  }
  return text;
}
}  // namespace

env::Level level_named(std::string_view name) {
  for (const env::Level level : {env::Level::kDebug, env::Level::kInfo, env::Level::kNotice, env::Level::kWarn})
    if (name_of(level) == name) return level;
  return env::Level::kError;
}

std::string format_json_line(WallTime time, env::Level level, std::string_view area, std::string_view text) {
  constexpr size_t kEndBytes = 14;  // for the last character, the dots and the newline
  nlohmann::ordered_json line{{"time", time_stamp(time)}, {"level", name_of(level)}, {"area", area}, {"message", ""}};
  const auto dump = [&] { return line.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace); };
  line["message"] = shortened_for_json(printable(text, kMostLineBytes), dump().size() + kEndBytes);
  return dump();
}

std::string format_line(WallTime time, env::Level level, std::string_view area, std::string_view text) {
  std::string line = fmt::format("{} {:<6} {:<8} {}", time_stamp(time), name_of(level), area, text);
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
  if (line.size() > kMostLineBytes) line.replace(kMostLineBytes - 1, std::string::npos, "\n");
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

StderrTrace::StderrTrace(const env::Clock& clock, env::Level least, LogFormat format)
    : clock_(clock), least_(least), format_(format), output_(STDERR_FILENO) {}

void StderrTrace::line(env::Level level, std::string_view area, std::string_view text) {
  if (wants(level)) write(formatted(level, area, text));
}

void StderrTrace::reached(Probe probe) {
  ++reached_[static_cast<size_t>(probe)];
  if (announced_[static_cast<size_t>(probe)]) say(fmt::format("probe {}", name_of(probe)));
}

void StderrTrace::say(std::string_view text) {
  write(format_ == LogFormat::kJson ? formatted(env::Level::kNotice, "node", text) : printable(text));
}

std::string StderrTrace::formatted(env::Level level, std::string_view area, std::string_view text) const {
  return format_ == LogFormat::kJson ? format_json_line(clock_.wall(), level, area, text)
                                     : printable(format_line(clock_.wall(), level, area, text));
}

void StderrTrace::write(const std::string& line) {
  if (lost_ > 0) {
    const std::string missing =
        fmt::format("{} log lines were lost here, because the reader of the output was too slow", lost_);
    if (output_.write(formatted(env::Level::kWarn, "log", missing) + "\n")) lost_ = 0;
  }
  if (lost_ > 0 || !output_.write(line + "\n")) ++lost_;
}

}  // namespace mneme::net
