#include "core/service/frontend/client_output.h"

#include "core/protocol/resp.h"

namespace mneme::node {

ClientOutput::ClientOutput(Clients& clients, Subscriptions& subscriptions, Client& client, env::Stream& stream)
    : tuning_(clients.local.env.tuning),
      client_(client),
      sender_(clients, client, stream),
      subscriber_(subscriptions, client.id, stream, sender_.unsent_bytes()) {
  client_.subscriber = &subscriber_;
}

ClientOutput::Pushing::Pushing(ClientOutput& output, fiber::Scope& scope) : output_(output) {
  output.subscriber_.on_push = [&output, &scope] {
    if (output.sends_messages_) return;
    output.sends_messages_ = true;
    scope.spawn_daemon("messages", [&output, &scope] { output.keep_sending_messages(scope); });
  };
}

void ClientOutput::append(std::string_view canonical, int version) {
  // A string that grows takes up to three times its size, so long replies get one of their own.
  if (!out_.empty() && out_.size() + canonical.size() > 4 * tuning_.batch_reply_bytes) sender_.add(out_);
  if (version == 3)
    protocol::to_resp3(canonical, out_);
  else
    protocol::downgrade(canonical, out_);
}

void ClientOutput::take(std::string& canonical, int version) {
  constexpr size_t kLeastMovedBytes = 4 * limits::kKiB;
  // Unused capacity would count as unsent.
  const bool is_tight = canonical.capacity() <= canonical.size() + canonical.size() / 8;
  if (canonical.size() >= kLeastMovedBytes && out_.empty() && is_tight && protocol::is_version_neutral(canonical))
    out_.swap(canonical);
  else
    append(canonical, version);
}

void ClientOutput::end_replies() {
  append_messages();
  expects_replies_ = false;
}

bool ClientOutput::send(fiber::Scope& scope) {
  append_messages();
  return out_.empty() || sender_.send(scope, out_);
}

void ClientOutput::finish() {
  subscriber_.remove_all();
  sender_.finish();
}

void ClientOutput::append_messages() {
  if (!subscriber_.has_messages()) return;
  append(subscriber_.take_messages(), client_.protocol);
  out_.shrink_to_fit();  // unused capacity would count against limits::kMaxSubscriberBytes
}

// While the session has replies to send, it sends the messages behind them. So no message overtakes the confirmation of
// its subscription.
void ClientOutput::keep_sending_messages(fiber::Scope& scope) {
  do {
    subscriber_.wait_for_messages([this] { return !expects_replies_ && out_.empty(); });
  } while (send(scope));
}

}  // namespace mneme::node
