#include "core/service/observe/monitor.h"

#include <fmt/format.h>

#include "core/protocol/reply.h"

namespace mneme::node {

namespace {

constexpr size_t kMaxMonitoredWordBytes = 4096;
constexpr size_t kFullMonitorLineBytes = 32 * limits::kKiB;

// As a string of C.
void append_quoted(std::string& line, std::string_view word) {
  constexpr std::string_view kSpecial = "\\\"\n\r\t\a\b";
  constexpr std::string_view kLetters = "\\\"nrtab";
  line += " \"";
  for (const char c : word.substr(0, kMaxMonitoredWordBytes)) {
    if (const size_t special = kSpecial.find(c); special != std::string_view::npos)
      (line += '\\') += kLetters[special];
    else if (c >= ' ' && c <= '~')
      line += c;
    else
      line += fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
  }
  if (word.size() > kMaxMonitoredWordBytes)
    line += fmt::format("... ({} more bytes)", word.size() - kMaxMonitoredWordBytes);
  line += '"';
}

}  // namespace

void begin_monitoring(Server& server, Client& client, kv::Args /*args*/, std::string& out) {
  client.is_monitor = true;
  server.monitors.insert(client.id);
  protocol::put_ok(out);
}

void show_to_monitors(Server& server, const Client& client, const kv::CommandSpec& spec, kv::Args args) {
  if (spec.is(kv::kAdmin)) return;
  const int64_t ms = server.env.clock.wall().ms;
  std::string line =
      fmt::format("+{}.{:03}000 [{} {}]", ms / 1000, ms % 1000, client.database, env::to_string(client.stream->peer()));
  size_t at = 0;
  for (; at < args.size() && line.size() < kFullMonitorLineBytes; ++at)
    append_quoted(line, at < spec.traits.secrets_from ? args[at] : "(redacted)");
  if (at < args.size()) append_quoted(line, fmt::format("... ({} more arguments)", args.size() - at));
  line += "\r\n";
  std::erase_if(server.monitors, [&](uint64_t id) {
    const Client* monitor = server.clients.find(id);
    if (monitor == nullptr || !monitor->is_monitor || monitor->subscriber == nullptr) return true;
    monitor->subscriber->push(line);
    return false;
  });
}

}  // namespace mneme::node
