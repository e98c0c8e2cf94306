#include "core/service/observe/latency.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/service/server.h"

namespace mneme::node {

namespace {

constexpr size_t kMaxLoggedWords = 32;
constexpr size_t kMaxLoggedWordBytes = 128;

std::string logged_word(std::string_view word) {
  if (word.size() <= kMaxLoggedWordBytes) return std::string(word);
  return fmt::format("{}... ({} more bytes)", word.substr(0, kMaxLoggedWordBytes), word.size() - kMaxLoggedWordBytes);
}

std::vector<std::string> logged_words(const kv::CommandSpec& spec, kv::Args args) {
  const size_t count = args.size() <= kMaxLoggedWords ? args.size() : kMaxLoggedWords - 1;
  const size_t shown = spec.traits.secrets_from;
  std::vector<std::string> words;
  words.reserve(count + 1);
  for (size_t i = 0; i < count; ++i) words.push_back(logged_word(i < shown ? args[i] : "(redacted)"));
  if (count < args.size()) words.push_back(fmt::format("... ({} more arguments)", args.size() - count));
  return words;
}

}  // namespace

void Latency::log_slow(const Client& client, const kv::CommandSpec& spec, kv::Args args, Duration taken) {
  slow_log.push_front({.id = next_id_++,
                       .at_s = clock_.wall().ms / 1000,
                       .taken = taken,
                       .words = logged_words(spec, args),
                       .address = env::to_string(client.stream->peer()),
                       .client_name = logged_word(client.name)});
  slow_log.resize(std::min({slow_log.size(), static_cast<size_t>(settings.slow_log_length), kMaxSlowCommands}));
}

void Latency::note(std::string_view event, Duration taken) {
  if (!is_spike(taken)) return;
  auto& [samples, longest_ms] = events[event];
  const int64_t now_s = clock_.wall().ms / 1000;
  if (samples.empty() || samples.back().at_s != now_s) samples.push_back({.at_s = now_s});
  if (samples.size() > kMaxSamples) samples.pop_front();
  samples.back().ms = std::max(samples.back().ms, taken / 1ms);
  longest_ms = std::max(longest_ms, taken / 1ms);
}

}  // namespace mneme::node
