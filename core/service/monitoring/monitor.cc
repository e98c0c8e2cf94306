#include "core/service/monitoring/monitor.h"

#include <fmt/format.h>

#include "core/service/clients/client.h"
#include "core/service/clients/client_table.h"
#include "core/service/clients/stats.h"
#include "core/service/clients/subscriptions.h"
#include "core/service/monitoring/flush_log.h"

namespace mneme::node {

namespace {

constexpr size_t kMaxMonitoredWordBytes = 4096;
constexpr size_t kFullMonitorLineBytes = 32 * limits::kKiB;

// Quotes and escapes `word` like a C string literal.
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

Monitors::Monitors(Env& env, const ClientTable& clients, replica::Announcer& announcer, Stats& stats, Latency& latency)
    : env_(env), clients_(clients), announcer_(announcer), stats_(stats), latency_(latency) {
  announcer_.script_watcher = this;
}

Monitors::~Monitors() { announcer_.script_watcher = nullptr; }

void Monitors::add(Client& client) {
  client.is_monitor = true;
  ids_.insert(client.id);
}

// A monitor does not see its own RESET.
void Monitors::show(const Client& client, const kv::CommandSpec& spec, kv::Args args) {
  if (spec.is(kv::kAdmin)) return;
  push(client.database, env::to_string(client.stream->peer()), args, spec.traits.secrets_from,
       spec.is(kv::kImmediate) ? client.id : 0);
}

void Monitors::called(const kv::ScriptCalls& calls, bool is_counted, uint64_t connection) {
  const auto caller = [&]() -> const Client* {
    for (const auto& [id, client] : clients_)
      if (client->stream->id() == connection) return client;
    return nullptr;
  };
  for (const auto& [spec, count] : calls.counts) {
    if (is_counted) stats_.by_command.of(*spec).in_scripts += count;
    if (is_counted && replaces_databases(*spec)) log_flush_in_script(env_, caller(), *spec);
  }
  const Client* logged = latency_.settings.slower_than_us == 0 ? caller() : nullptr;
  const std::shared_ptr<TrafficSample> traffic = is_counted ? sample.lock() : nullptr;
  for (const auto& [spec, database, words] : calls.shown) {
    const std::vector<std::string_view> args(words.begin(), words.end());
    if (!is_empty()) push(database, "lua", args, SIZE_MAX, 0);
    if (logged != nullptr) latency_.log_slow(*logged, *spec, args, 0s);
    const bool may_be_cut = calls.shown_bytes >= limits::kShownScriptBytes && &words == &calls.shown.back().words;
    if (traffic && !may_be_cut) traffic->add(*spec, args);
  }
  if (traffic) traffic->end_unit();
}

void Monitors::push(uint8_t database, std::string_view origin, kv::Args args, size_t secrets_from, uint64_t skipped) {
  const int64_t ms = env_.clock.wall().ms;
  std::string line = fmt::format("+{}.{:03}000 [{} {}]", ms / 1000, ms % 1000, database, origin);
  size_t at = 0;
  for (; at < args.size() && line.size() < kFullMonitorLineBytes; ++at)
    append_quoted(line, at < secrets_from ? args[at] : "(redacted)");
  if (at < args.size()) append_quoted(line, fmt::format("... ({} more arguments)", args.size() - at));
  line += "\r\n";
  std::erase_if(ids_, [&](uint64_t id) {
    const Client* monitor = clients_.find(id);
    if (monitor == nullptr || !monitor->is_monitor || monitor->subscriber == nullptr) return true;
    if (id != skipped) monitor->subscriber->push(line);
    return false;
  });
}

}  // namespace mneme::node
