#include "core/service/notify/pubsub/pubsub.h"

#include <algorithm>

#include "core/kv/replies/errors.h"
#include "core/service/notify/pubsub/relay.h"
#include "core/service/pattern_budget.h"
#include "core/store/limits.h"

namespace mneme::node {

namespace {

enum class RequestKind : uint8_t { kCount = 1, kList = 5 };

std::string request_about(RequestKind kind, Topic topic) { return {static_cast<char>(kind), static_cast<char>(topic)}; }

void answer_count(const Subscriptions::ByName& subscribers, Reader& request, Writer<std::string>& answer) {
  for (size_t names = 0; names < limits::kMaxCommandArgs && !request.at_end(); ++names) {
    const auto found = subscribers.find(request.blob());
    answer.u64(found == subscribers.end() ? 0 : found->second.size());
  }
}

// Returns why the list is incomplete, or an empty string if it is complete.
std::string answer_list(const Subscriptions& subscriptions, Topic topic, Reader& request, Writer<std::string>& answer) {
  const std::string_view pattern = as_text(request.raw(request.remaining()));
  uint64_t steps = 0;
  PatternBudget budget(subscriptions.tuning(), steps);
  for (const auto& [name, clients] : subscriptions.of(topic)) {
    if (!budget.matches(pattern, name)) continue;
    if (answer.size() + name.size() >= subscriptions.tuning().command_bytes) return std::string(kv::kReplyTooLong);
    answer.blob(name);
  }
  return budget.is_spent() ? budget.error() : std::string();
}

}  // namespace

Result<std::string> answer_pubsub(Subscriptions& subscriptions, std::string_view request) {
  const auto malformed = [] { return fail(ErrorCode::kCorrupt, "a question about channels is malformed"); };
  Reader reader(request);
  const auto kind = static_cast<RequestKind>(reader.u8());
  const auto topic = static_cast<Topic>(reader.u8());
  if ((kind != RequestKind::kCount && kind != RequestKind::kList) || topic > Topic::kShardChannel) return malformed();
  std::string answer;
  Writer writer(answer);
  switch (kind) {
    case RequestKind::kCount: answer_count(subscriptions.of(topic), reader, writer); break;
    case RequestKind::kList: {
      std::string error;
      Writer(error).blob(answer_list(subscriptions, topic, reader, writer));
      answer.insert(0, error);
      break;
    }
  }
  if (!reader.ok() || !reader.at_end()) return malformed();
  return answer;
}

std::vector<std::string> PubSub::ask_all(std::string_view request) {
  Result<std::string> own = answer_pubsub(subscriptions_, request);
  CHECK(own.has_value());
  std::vector<std::string> answers = local_.peers.broadcast.ask(request);
  answers.push_back(std::move(*own));
  return answers;
}

PubSub::Published PubSub::publish(const Outgoing& outgoing) {
  const auto& [messages, receipts, must_be_safe] = outgoing;
  const Instant deadline = local_.env.clock.now() + (must_be_safe ? local_.config.request_timeout : Duration());
  Published published{std::vector<uint64_t>(messages.size())};
  std::string content;
  // Subscribers must be disconnected before they get a message that follows a dropped one.
  for (const replica::Receipt& receipt : receipts)
    if (receipt.is_lost) Inbox::put(receipt, content);
  for (size_t begin = 0, end = 0; begin < messages.size() || !content.empty(); begin = end, content.clear()) {
    while (end < messages.size() && (end == begin || content.size() < local_.env.tuning.batch_bytes))
      messages[end++]->encode(content);
    const std::span receivers = std::span(published.receivers).subspan(begin, end - begin);
    if (end == messages.size())
      for (const replica::Receipt& receipt : receipts)
        if (!receipt.is_lost) Inbox::put(receipt, content);
    published.is_safe &= relay_.push(relay_.append(content, receivers), receivers, deadline);
  }
  return published;
}

std::vector<uint64_t> PubSub::count_subscribers(Topic topic, kv::Args names) {
  std::string request = request_about(RequestKind::kCount, topic);
  for (const std::string_view name : names) Writer(request).blob(name);
  std::vector<uint64_t> subscribers(names.size());
  for (const std::string& answer : ask_all(request)) {
    Reader reader(answer);
    for (uint64_t& sum : subscribers) sum += reader.u64();
  }
  return subscribers;
}

Result<Subscriber::Names> PubSub::list(Topic topic, std::string_view pattern) {
  Subscriber::Names names;
  for (const std::string& answer : ask_all(request_about(RequestKind::kList, topic).append(pattern))) {
    Reader reader(answer);
    std::string error(reader.blob());
    if (!error.empty()) return fail(ErrorCode::kTooLarge, std::move(error));
    while (!reader.at_end()) names.emplace(reader.blob());
  }
  return names;
}

}  // namespace mneme::node
