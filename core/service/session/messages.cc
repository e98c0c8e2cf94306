// The part of RespSession that publishes the client's messages, and sends it those of its subscriptions.
#include <map>

#include "core/protocol/reply.h"
#include "core/service/resp_session.h"

namespace mneme::node {

void RespSession::publish(kv::Args args) {
  const kv::CommandSpec& spec = *kv::store_commands().find(args[0]);
  // Only a shard can tell whether a numbered command is a retry.
  if (sequence_ != 0) return add_data_command(spec, args);
  batch_bytes_ += kv::BatchBuilder::encoded_size(args);
  ClientRequest& request = add_request(request_for(spec, args));
  request.settle(replica::Outcome::kDone, ":0\r\n");
  request.published.push_back({std::string(args[1]), std::string(args[2]), spec.publishes_sharded()});
}

// Sends the messages of the executed batch, in the order of their commands, and completes the replies of PUBLISH.
void RespSession::publish_batch() {
  std::vector<const replica::Published*> messages;
  for (const ClientRequest& request : requests_)
    for (const replica::Published& message : request.published)
      if (request.outcome == replica::Outcome::kDone) messages.push_back(&message);
  if (messages.empty()) return;
  const std::vector<uint64_t> counts = server_.pubsub.publish(messages);
  // By channel, because a transaction's messages do not say which of its commands has published them.
  std::map<std::pair<std::string_view, bool>, uint64_t> receivers;
  for (size_t i = 0; i < messages.size(); ++i) receivers[{messages[i]->channel, messages[i]->is_sharded}] = counts[i];
  for (ClientRequest& request : requests_) {
    if (request.spec == nullptr || !request.spec->publishes() || request.text != ":0\r\n") continue;
    request.text.clear();
    protocol::put_integer(request.text,
                          static_cast<int64_t>(receivers[{request.words[1], request.spec->publishes_sharded()}]));
  }
}

void RespSession::append_messages() {
  if (!subscriber_.has_messages()) return;
  append_reply(subscriber_.take_messages(), client_.protocol);
  out_.shrink_to_fit();  // unused capacity would count against limits::kMaxSubscriberBytes
}

// While the session has replies to send, it sends the messages behind them. So no message overtakes the confirmation of
// its subscription.
void RespSession::keep_sending_messages() {
  do {
    subscriber_.wait_for_messages([this] { return requests_.empty() && out_.empty(); });
  } while (send_replies());
}

}  // namespace mneme::node
