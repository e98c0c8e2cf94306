#include "core/service/monitoring/latency.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/service/clients/client.h"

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

void Latency::add(CommandLog& log, int64_t length, int64_t amount, const Client& client, const kv::CommandSpec& spec,
                  kv::Args args) {
  log.entries.push_front({.id = log.next_id++,
                          .at_s = clock_.wall().ms / 1000,
                          .amount = amount,
                          .words = logged_words(spec, args),
                          .address = env::to_string(client.stream->peer()),
                          .client_name = logged_word(client.name)});
  log.entries.resize(std::min({log.entries.size(), static_cast<size_t>(length), kMaxSlowCommands}));
}

void Latency::log_slow(const Client& client, const kv::CommandSpec& spec, kv::Args args, Duration taken) {
  add(slow_log, settings.slow_log_length, taken / 1us, client, spec, args);
}

void Latency::log_if_large(const Client& client, const kv::CommandSpec& spec, kv::Args args, size_t reply_bytes) {
  const auto framing = [](size_t number) { return static_cast<int64_t>(std::to_string(number).size()) + 3; };
  int64_t request_bytes = framing(args.size());
  for (const std::string_view word : args) request_bytes += framing(word.size()) + std::ssize(word) + 2;
  if (settings.request_larger_than >= 0 && request_bytes >= settings.request_larger_than)
    add(large_requests, settings.large_requests_length, request_bytes, client, spec, args);
  if (settings.reply_larger_than >= 0 && std::cmp_greater_equal(reply_bytes, settings.reply_larger_than))
    add(large_replies, settings.large_replies_length, static_cast<int64_t>(reply_bytes), client, spec, args);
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
