// Fuzz target for the frames of blocking commands and channels: any body is refused, or is read as it was written.
#include "core/kv/entries/audience.h"
#include "core/service/notify/blocking/messages.h"
#include "core/service/notify/pubsub/inbox.h"
#include "core/service/notify/pubsub/message_log.h"
#include "core/service/notify/pubsub/pubsub.h"
#include "core/service/notify/pubsub/survey.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::node;
using fuzz::require;

namespace {

struct SilentTrace final : env::Trace {
  void reached(Probe /*probe*/) override {}
  bool wants(env::Level /*level*/) const override { return false; }
  void line(env::Level /*level*/, std::string_view /*area*/, std::string_view /*text*/) override {}
};

std::string encoded(const auto& message) {
  std::string body;
  message.encode(body);
  return body;
}

template <class Message>
void read_back(std::string_view body) {
  const auto message = Message::decode(body);
  if (!message) return;
  const std::string again = encoded(*message);
  require(again.size() == body.size() && encoded(Message::decode(again).value()) == again, "a message is read back");
}

// Reads the body as a chunk of the MessageLog, as a chunk's content, as marks, and as the streams of another node.
void read_numbered(std::string_view body, Subscriptions& subscriptions) {
  PendingEvents events(1s, 1000);
  PendingDeliveries debts(1s, 10s, 10);
  Inbox inbox(subscriptions, events, debts);
  size_t deliveries = 0;
  MessageLog log(1, {.bytes = 1000, .kept = 1s, .recalled = 1s}, [&](std::string_view content, bool /*is_new*/) {
    ++deliveries;
    inbox.deliver(content);
  });
  for (int repeat = 0; repeat < 2; ++repeat) log.add(body, {});
  require(deliveries <= 1, "a piece is delivered at most once");
  require(inbox.count(body).size() <= body.size(), "each message has its own bytes");
  inbox.deliver(body);
  inbox.take_marks(body);
  Reader in(body);
  MessageLog::Numbers heard;
  log.take_heard(in, {}, heard);
  log.skip_to(log.heard(), {});
  require(!log.is_behind(), "a log that has skipped lacks nothing");
}

std::string chunk_with_all_items() {
  const std::string event = encoded(PlacedEvent{{LogIndex(3), 1}, {.name = "set", .key = "k", .by_key = true}});
  std::string content = encoded(kv::Publication{"news", "text"});
  Inbox::put(replica::Receipt{GroupId(2), {LogIndex(3), 0}}, content);
  Inbox::put(EventRun{.group = GroupId(2), .through = {LogIndex(3), 1}, .events = event}, content);
  Inbox::put(Settlement{GroupId(2), {LogIndex(3), 0}}, content);
  std::string chunk;
  MessageLog(2, {}, [](std::string_view /*content*/, bool /*is_new*/) {}).append(content, {}, chunk);
  return chunk;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view body = as_text({data, size});
  read_back<WaitRequest>(body);
  read_back<WaitNotice>(body);
  static fiber::Scheduler scheduler;
  SilentTrace trace;
  const replica::ReplyMemory replies;
  Subscriptions subscriptions(scheduler, trace, kRealTuning, replies);
  if (const auto answer = answer_pubsub(subscriptions, body))
    require(answer->size() <= 2 * size && is_zero(as_bytes(*answer)), "a node without subscribers counts none");
  if (size > 0) (void)Survey::answer(subscriptions, body);
  read_numbered(body, subscriptions);
  kv::Audience audience;
  uint64_t work = 0;
  kv::receivers_in(body, "news", false, work);
  if (audience.add(body)) require(kv::Audience().add(audience.encode()), "a list of subscriptions is read back");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  using namespace std::string_literals;
  return {encoded(WaitRequest{.waiter = 1, .count = 1, .keys = {{"a", ""}, {"s", "1-0"}}}),
          encoded(WaitNotice{.waiter = 1, .kind = WaitNotice::Kind::kGrant, .grant = 2}), "\1\0\4\0\0\0news"s,
          "\2\1n*"s, chunk_with_all_items()};
}
