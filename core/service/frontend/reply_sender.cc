#include "core/service/frontend/reply_sender.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/store/sites.h"
#include "core/store/tuning.h"

namespace mneme::node {

bool ReplySender::send(fiber::Scope& scope, std::string& replies) {
  if (closed_) return false;
  clients_.stats.sent.add(replies.size());
  client_.sent_bytes += replies.size();
  if (queue_.empty()) {
    // Sometimes queues without need, because simulated clients hardly ever fill a connection.
    const bool queued = clients_.local.env.random.rarely(Site::kQueuedReply, client_.commands);
    auto sent = queued ? size_t{0} : stream_.write_some(as_bytes(replies));
    if (!sent) return false;
    if (*sent == replies.size()) {
      reuse(replies, clients_.local.env.tuning.reply_piece_bytes);
      return true;
    }
    begin_ = *sent;
  }
  enqueue(replies);
  if (!std::exchange(writing_, true)) scope.spawn("replies", [this] { write_queue(); });
  return wait_for([this] { return fits(); });
}

void ReplySender::add(std::string& replies) {
  clients_.stats.sent.add(replies.size());
  client_.sent_bytes += replies.size();
  enqueue(replies);
}

void ReplySender::enqueue(std::string& replies) {
  const size_t bytes = replies.capacity();
  queue_.push_back(std::exchange(replies, {}));
  unsent_ += bytes;
  clients_.memory.replies.unsent_bytes += bytes;
}

bool ReplySender::fits() const {
  const size_t of_node =
      std::min(clients_.local.env.tuning.all_unsent_bytes, clients_.memory.replies.max_unsent_bytes());
  return queue_.empty() ||
         (unsent_ <= clients_.local.env.tuning.unsent_bytes && clients_.memory.replies.unsent_bytes <= of_node);
}

template <class Condition>
bool ReplySender::wait_for(Condition&& condition) {
  Env& env = clients_.local.env;
  while (!closed_ && !condition()) {
    const uint64_t taken = taken_;
    const auto moved = fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + kStalledClientTimeout,
                                            [&]() -> Result<void> {
                                              moved_.wait_until([&] { return closed_ || taken_ != taken; });
                                              return {};
                                            });
    if (moved) continue;
    env::log(env.trace, env::Level::kWarn, "client",
             "closed connection {} from {}: the client has read nothing for {} s, and {} bytes of replies are waiting",
             client_.id, env::to_string(stream_.peer()), kStalledClientTimeout / 1s, unsent_);
    closed_ = true;
    stream_.close();
  }
  return !closed_;
}

void ReplySender::finish() {
  (void)wait_for([this] { return queue_.empty(); });
}

void ReplySender::write_queue() {
  while (!queue_.empty()) {
    const std::string& first = queue_.front();
    const ByteView piece =
        as_bytes(first).subspan(begin_, std::min(clients_.local.env.tuning.reply_piece_bytes, first.size() - begin_));
    if (!stream_.write(piece)) {
      closed_ = true;
      break;
    }
    begin_ += piece.size();
    ++taken_;
    if (begin_ == first.size()) {
      unsent_ -= first.capacity();
      clients_.memory.replies.unsent_bytes -= first.capacity();
      queue_.pop_front();
      begin_ = 0;
    }
    moved_.notify_all();
  }
  writing_ = false;
  moved_.notify_all();
}

}  // namespace mneme::node
