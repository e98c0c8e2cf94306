#include "core/service/notify/pubsub/survey.h"

#include <algorithm>
#include <set>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/kv/entries/audience.h"
#include "core/script/interpreter.h"
#include "core/service/pattern_budget.h"

namespace mneme::node {

using replica::Request;

namespace {

constexpr size_t kFewSubscriptionsShare = 64;  // This fraction of Tuning::audience_bytes holds 32 channels.
constexpr size_t kAudienceBytesPerHabit = 4;   // With the default tuning, 6,144 habits are kept.
constexpr size_t kMaxComputedChannels = 16;
constexpr size_t kMaxNamedChannelBytes = 512;  // a longer word is taken for a message

bool may_write_as_script(const Request& request) {
  return request.spec->is(kv::kScript) && request.spec->is(kv::kWrite);
}

kv::Args words_of_script(const Request& script) { return script.args().subspan(3); }

bool mentions_publish(std::string_view source) {
  return !std::ranges::search(source, std::string_view("publish"), {}, to_lower).empty();
}

bool is_publish(std::string_view word) {
  return equals_ignoring_case(word, "publish") || equals_ignoring_case(word, "spublish");
}

uint32_t subscribers_of(const Subscriptions& subscriptions, Topic topic, std::string_view name) {
  const auto found = subscriptions.of(topic).find(name);
  return found == subscriptions.of(topic).end() ? 0 : static_cast<uint32_t>(found->second.size());
}

// Returns an empty string if the list would have more than `max_bytes`.
std::string whole_audience(const Subscriptions& subscriptions, size_t max_bytes) {
  kv::Audience audience{.is_whole = true};
  size_t bytes = (subscriptions.of(Topic::kChannel).size() + subscriptions.of(Topic::kShardChannel).size() +
                  subscriptions.of(Topic::kPattern).size()) *
                 kv::Audience::kChannelBytes;
  for (const Topic topic : kTopics) {
    for (const auto& [name, clients] : subscriptions.of(topic)) {
      if (topic == Topic::kPattern) bytes += name.size();
      if (bytes > max_bytes) return {};
      (topic == Topic::kPattern ? audience.patterns[name]
                                : audience.channels[kv::channel_hash(name, topic == Topic::kShardChannel)]) +=
          static_cast<uint32_t>(clients.size());
    }
  }
  return audience.encode();
}

}  // namespace

Result<std::string> Survey::answer(const Subscriptions& subscriptions, std::string_view peer_request) {
  Reader in(peer_request.substr(1));
  const size_t whole_bytes = std::min<size_t>(in.u32(), subscriptions.tuning().audience_bytes);
  kv::Audience named;
  uint64_t steps = 0;
  PatternBudget budget(subscriptions.tuning(), steps);
  while (!in.at_end()) {
    const std::string_view channel = in.blob();
    uint32_t receivers = subscribers_of(subscriptions, Topic::kChannel, channel);
    for (const auto& [pattern, clients] : subscriptions.of(Topic::kPattern)) {
      steps += channel.size();  // the budget has free steps for each text, but here their number is not bounded
      if (budget.matches(pattern, channel) || budget.is_spent()) receivers += static_cast<uint32_t>(clients.size());
      if (budget.is_spent()) break;
    }
    named.channels[kv::channel_hash(channel, false)] = receivers;
    named.channels[kv::channel_hash(channel, true)] = subscribers_of(subscriptions, Topic::kShardChannel, channel);
  }
  if (!in.ok()) return fail(ErrorCode::kCorrupt, "a question about subscriptions is malformed");
  std::string answer;
  Writer(answer).blob(named.encode());
  return answer + whole_audience(subscriptions, whole_bytes);
}

std::string Survey::ask(std::string_view peer_request, size_t whole_bytes) {
  std::vector<std::string> answers = broadcast_.ask(peer_request);
  answers.push_back(*answer(subscriptions_, peer_request));
  kv::Audience named;
  kv::Audience whole{.is_whole = true};
  for (const std::string& one : answers) {
    Reader in(one);
    named.add(in.blob());
    whole.is_whole = whole.is_whole && whole.add(as_text(in.raw(in.remaining())));
  }
  if (whole.is_whole)
    if (std::string encoded = whole.encode(); encoded.size() <= whole_bytes) return encoded;
  // Only the answer of a faulty node makes the list longer than the request allows.
  std::string encoded = named.encode();
  return encoded.size() <= 2 * Tuning().audience_bytes ? encoded : std::string();
}

std::string Survey::before(Requests requests) {
  const size_t max_bytes = subscriptions_.tuning().audience_bytes;
  std::optional<size_t> whole_bytes;  // Stays nullopt if no script may publish.
  std::set<std::string_view> channels;
  const auto name = [&](const auto& words) {
    for (const std::string_view word : words)
      if (word.size() <= kMaxNamedChannelBytes && 2 * kv::Audience::kChannelBytes * channels.size() < max_bytes)
        channels.insert(word);
  };
  for (const Request* request : requests) {
    if (!may_write_as_script(*request)) continue;
    const Habit habit = habit_of(*request);
    if (habit == Habit::kSilent && std::ranges::none_of(words_of_script(*request), is_publish)) continue;
    whole_bytes =
        std::max(whole_bytes.value_or(0), habit == Habit::kNamed ? max_bytes / kFewSubscriptionsShare : max_bytes);
    if (habit == Habit::kComputed) name(computed_);
    name(words_of_script(*request));
  }
  if (!whole_bytes) return {};
  std::string peer_request(1, kRequestTag);
  Writer(peer_request).u32(static_cast<uint32_t>(*whole_bytes));
  for (const std::string_view channel : channels) Writer(peer_request).blob(channel);
  return ask(peer_request, *whole_bytes);
}

void Survey::after(Requests requests) {
  const Request* first = nullptr;  // The first request of the unit, which has the messages of the whole unit.
  for (const Request* request : requests) {
    if (!(request->meta.flags & kv::kInTransaction) || (request->meta.flags & kv::kFirstOfTransaction)) first = request;
    if (!may_write_as_script(*request) || first->published.empty()) continue;
    const kv::Args words = words_of_script(*request);
    const std::set<std::string_view> named(words.begin(), words.end());
    Habit habit = std::max(habit_of(*request), Habit::kNamed);
    for (const kv::Publication& message : first->published) {
      const bool is_short = message.channel.size() <= kMaxNamedChannelBytes;
      if (is_short && named.contains(message.channel)) continue;
      habit = Habit::kComputed;
      if (!is_short || std::ranges::count(computed_, message.channel) > 0) continue;
      computed_.push_back(message.channel);
      if (computed_.size() > kMaxComputedChannels) computed_.pop_front();
    }
    remember(request->words[1], habit);
  }
}

Survey::Habit Survey::habit_of(const Request& script) {
  const std::string_view word = script.words[1];
  if (const auto known = habits_.find(xxh3(word)); known != habits_.end()) return known->second;
  std::string_view source = word;
  const bool is_sha = script.spec->is(kv::kNamesScript);
  if (is_sha) {
    const uint16_t slot = kv::slot_of_command(*script.spec, script.args(), map_.map().slot_rules());
    const replica::Replica* here = replicas_.find(map_.map().owner_of(slot == kv::kNoSlot ? 0 : slot));
    if (here == nullptr) return Habit::kUntried;
    const auto& scripts = here->machine().scripts().all();
    const auto found = scripts.find(word);
    if (found == scripts.end()) return Habit::kUntried;
    source = *found->second.source;
  }
  const Habit habit = mentions_publish(source) ? Habit::kUntried : Habit::kSilent;
  if (!is_sha) remember(script::sha1_hex(source), habit);  // this node may have no replica
  remember(word, habit);
  return habit;
}

void Survey::remember(std::string_view script, Habit habit) {
  if (habits_.size() >= subscriptions_.tuning().audience_bytes / kAudienceBytesPerHabit) habits_.erase(habits_.begin());
  Habit& known = habits_[xxh3(script)];
  known = std::max(known, habit);
}

}  // namespace mneme::node
