// COMMANDLOG, SLOWLOG and LATENCY.
#include "core/service/admin/commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/protocol/reply.h"
#include "core/service/admin/observe/readings.h"

namespace mneme::node {

using kv::Args;
using protocol::put_array;
using protocol::put_bulk;
using protocol::put_error;
using protocol::put_integer;
using protocol::put_map;

namespace {

void put_logged_commands(const CommandLog& log, std::string_view wanted_text, std::string& out) {
  const auto wanted = parse_integer(wanted_text);
  if (!wanted || *wanted < -1) return put_error(out, "ERR count should be greater than or equal to -1");
  const size_t count = std::min(log.entries.size(), static_cast<size_t>(*wanted));  // -1: all
  put_array(out, count);
  for (size_t i = 0; i < count; ++i) {
    const LoggedCommand& command = log.entries[i];
    put_array(out, 6);
    put_integer(out, command.id);
    put_integer(out, command.at_s);
    put_integer(out, command.amount);
    put_array(out, command.words.size());
    for (const std::string& word : command.words) put_bulk(out, word);
    put_bulk(out, command.address);
    put_bulk(out, command.client_name);
  }
}

void slowlog_get(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (args.size() > 3)
    return put_error(
        out, fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try SLOWLOG HELP.", args[1]));
  put_logged_commands(server.monitoring.latency.slow_log, args.size() == 3 ? args[2] : "10", out);
}

// Returns the log that the last word of COMMANDLOG names, or the slow log for SLOWLOG. If there is no such log, writes
// an error reply and returns null.
CommandLog* log_named_by(Server& server, Args args, std::string& out) {
  if (args.size() == 2 || equals_ignoring_case(args.back(), "slow")) return &server.monitoring.latency.slow_log;
  if (equals_ignoring_case(args.back(), "large-request")) return &server.monitoring.latency.large_requests;
  if (equals_ignoring_case(args.back(), "large-reply")) return &server.monitoring.latency.large_replies;
  put_error(out, "ERR type should be one of the following: slow, large-request, large-reply");
  return nullptr;
}

void commandlog_get(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (const CommandLog* log = log_named_by(server, args, out)) put_logged_commands(*log, args[2], out);
}

void count_logged(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (const CommandLog* log = log_named_by(server, args, out)) put_integer(out, std::ssize(log->entries));
}

void reset_log(Server& server, Client& /*client*/, Args args, std::string& out) {
  CommandLog* log = log_named_by(server, args, out);
  if (log == nullptr) return;
  log->entries.clear();
  protocol::put_ok(out);
}

void latency_latest(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  put_array(out, server.monitoring.latency.events.size());
  for (const auto& [event, spikes] : server.monitoring.latency.events) {
    put_array(out, 4);
    put_bulk(out, event);
    put_integer(out, spikes.samples.back().at_s);
    put_integer(out, spikes.samples.back().ms);
    put_integer(out, spikes.longest_ms);
  }
}

void latency_history(Server& server, Client& /*client*/, Args args, std::string& out) {
  const auto event = server.monitoring.latency.events.find(args[2]);
  if (event == server.monitoring.latency.events.end()) return put_array(out, 0);
  put_array(out, event->second.samples.size());
  for (const Spikes::Sample& sample : event->second.samples) {
    put_array(out, 2);
    put_integer(out, sample.at_s);
    put_integer(out, sample.ms);
  }
}

void latency_graph(Server& server, Client& /*client*/, Args args, std::string& out) {
  constexpr int64_t kLongestBar = 50;
  const auto event = server.monitoring.latency.events.find(args[2]);
  if (event == server.monitoring.latency.events.end())
    return put_error(out, fmt::format("ERR No samples available for event '{}'", args[2]));
  const Spikes& spikes = event->second;
  const auto [low, high] = std::ranges::minmax(spikes.samples, {}, &Spikes::Sample::ms);
  std::string text =
      fmt::format("{} - high {} ms, low {} ms (all time high {} ms)\n", args[2], high.ms, low.ms, spikes.longest_ms);
  const int64_t now_s = server.local.env.clock.wall().ms / 1000;
  for (const Spikes::Sample& sample : spikes.samples)
    text += fmt::format("{:>7} s ago {:>6} ms {}\n", now_s - sample.at_s, sample.ms,
                        std::string(static_cast<size_t>(sample.ms * kLongestBar / high.ms), '#'));
  protocol::put_verbatim(out, "txt", text);
}

void latency_reset(Server& server, Client& /*client*/, Args args, std::string& out) {
  const size_t removed = std::erase_if(server.monitoring.latency.events, [&](const auto& event) {
    return args.size() == 2 || std::ranges::count(args.subspan(2), event.first) > 0;
  });
  put_integer(out, static_cast<int64_t>(removed));
}

// Cumulative counts at the powers of two of microseconds, but only where they grow.
void put_doubling_buckets(const Histogram& durations, std::string& out) {
  std::string pairs;
  size_t count = 0;
  uint64_t calls = 0;
  for (Duration from = 0us, to = 1us; calls < durations.count(); from = std::exchange(to, 2 * to)) {
    const uint64_t more = durations.count_between(from, to);
    if (more == 0) continue;
    calls += more;
    ++count;
    put_integer(pairs, to / 1us);
    put_integer(pairs, static_cast<int64_t>(calls));
  }
  put_map(out, count);
  out += pairs;
}

void latency_histogram(Server& server, Client& /*client*/, Args args, std::string& out) {
  std::set<std::string_view> wanted;
  for (const std::string_view word : args.subspan(2))
    if (const kv::CommandSpec* spec = commands().find(word)) wanted.insert(spec->name);
  std::string pairs;
  size_t count = 0;
  for (const auto& [name, counts] : server.clients.stats.by_command.all()) {
    if (args.size() > 2 && !wanted.contains(name) && !wanted.contains(name.substr(0, name.find('|')))) continue;
    ++count;
    put_bulk(pairs, name);
    put_map(pairs, 2);
    put_bulk(pairs, "calls");
    put_integer(pairs, static_cast<int64_t>(counts->durations.count()));
    put_bulk(pairs, "histogram_usec");
    put_doubling_buckets(counts->durations, pairs);
  }
  put_map(out, count);
  out += pairs;
}

void latency_doctor(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  const Latency& latency = server.monitoring.latency;
  const Readings readings = take_readings(server.clients);
  const Histogram& syncs = server.local.storage.activity.syncs.durations();
  std::string text;
  if (latency.settings.threshold_ms == 0)
    text += "Spikes are not recorded; CONFIG SET latency-monitor-threshold 100 records those of 100 ms or more.\n";
  else if (latency.events.empty())
    text += fmt::format("No command and no sync has taken {} ms or more.\n", latency.settings.threshold_ms);
  for (const auto& [event, spikes] : latency.events)
    text += fmt::format("{}: the last spike took {} ms, and the longest {} ms; see LATENCY GRAPH {}.\n", event,
                        spikes.samples.back().ms, spikes.longest_ms, event);
  text += fmt::format(
      "Each write waits for a sync on a majority. Here half of the syncs took up to {} us, 99 % up to {} us.\n",
      syncs.quantile(500'000) / 1us, syncs.quantile(990'000) / 1us);
  if (const Duration slowest = disk_health(server.clients).slow_sync; slowest > 0s)
    text +=
        fmt::format("The disk is slow: a sync has taken {} ms; look for other programs that use it.\n", slowest / 1ms);
  if (readings.leaderless > 0) text += "A shard has no leader, so its commands wait; see `mneme cluster status`.\n";
  if (server.local.storage.cache->counts.evicted_keys > 0)
    text += "Not all keys fit into memory, so some commands read files; a larger --max-memory avoids that.\n";
  if (!latency.slow_log.entries.empty()) text += "SLOWLOG GET shows the latest slow commands.\n";
  protocol::put_verbatim(out, "txt", text);
}

}  // namespace

std::span<const kv::CommandSpec> latency_commands() {
  using namespace kv;  // the flags
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"commandlog", -2, kLocal | kContainer, 0, 0, 0, "server", "8.1.0", "Commands about this node's logs of slow and large commands"},
    {"commandlog|get", 4, kAnywhere | kAdmin | kAfterEarlier, 0, 0, 0, "server", "8.1.0", "Lists the latest commands of a log", commandlog_get},
    {"commandlog|len", 3, kAnywhere | kAdmin | kAfterEarlier, 0, 0, 0, "server", "8.1.0", "Counts the commands of a log", count_logged},
    {"commandlog|reset", 3, kAnywhere | kAdmin | kAfterEarlier, 0, 0, 0, "server", "8.1.0", "Forgets the commands of a log", reset_log},
    {"latency", -2, kLocal | kContainer, 0, 0, 0, "server", "2.8.13", "Commands about this node's latency"},
    {"latency|doctor", 2, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "server", "2.8.13", "Names likely causes of latency", latency_doctor},
    {"latency|graph", 3, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "server", "2.8.13", "Draws the spikes of an event", latency_graph},
    {"latency|histogram", -2, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "server", "7.0.0", "Returns the durations of commands in buckets", latency_histogram},
    {"latency|history", 3, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "server", "2.8.13", "Lists the spikes of an event", latency_history},
    {"latency|latest", 2, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "server", "2.8.13", "Returns the last spike of each event", latency_latest},
    {"latency|reset", -2, kAnywhere | kAdmin | kNoScript | kAfterEarlier, 0, 0, 0, "server", "2.8.13", "Forgets the spikes of some or all events", latency_reset},
    {"slowlog", -2, kLocal | kContainer, 0, 0, 0, "server", "2.2.12", "Commands about this node's log of slow commands"},
    {"slowlog|get", -2, kAnywhere | kAdmin | kAfterEarlier, 0, 0, 0, "server", "2.2.12", "Lists the latest slow commands", slowlog_get},
    {"slowlog|len", 2, kAnywhere | kAdmin | kAfterEarlier, 0, 0, 0, "server", "2.2.12", "Counts the logged commands", count_logged},
    {"slowlog|reset", 2, kAnywhere | kAdmin | kAfterEarlier, 0, 0, 0, "server", "2.2.12", "Forgets the logged commands", reset_log},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
