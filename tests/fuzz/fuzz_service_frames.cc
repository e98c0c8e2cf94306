// Fuzz target for the frames of blocking commands and channels: any body is refused, or is read as it was written.
#include "core/kv/audience.h"
#include "core/service/notify/blocking/messages.h"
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
  kv::Audience audience;
  uint64_t work = 0;
  kv::receivers_in(body, "news", false, work);
  if (audience.add(body)) require(kv::Audience().add(audience.encode()), "a list of subscriptions is read back");
  return 0;
}

std::vector<std::string> fuzz::corpus() {
  using namespace std::string_literals;
  return {encoded(WaitRequest{.waiter = 1, .count = 1, .keys = {{"a", ""}, {"s", "1-0"}}}),
          encoded(WaitNotice{.waiter = 1, .kind = WaitNotice::Kind::kTurn, .turn = 2}),
          "\0"s + encoded(kv::Publication{"news", "text"}), "\1\0\4\0\0\0news"s, "\2\1n*"s};
}
