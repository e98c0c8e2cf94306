#include "core/service/frontend/client_input.h"

#include "core/service/frontend/linger.h"
#include "core/store/sites.h"

namespace mneme::node {

bool ClientInput::read(size_t queued_bytes) {
  drop_consumed(buffer_, std::exchange(consumed_, 0));
  const size_t held = buffer_.size() + queued_bytes;
  memory_share_.hold(held, client_.is_evicted_last);
  ticket_.wait_for_room(held + need_);
  report_memory(queued_bytes);
  const size_t wanted = clients_.local.env.random.rarely(Site::kTinyRead, client_.commands) ? 1 : 16 * limits::kKiB;
  client_.idle_since = clients_.idle.timeout_s() != 0 ? clients_.local.env.clock.now() : client_.last_active;
  const auto got = env::read_more(stream_, buffer_, std::max(need_, wanted));
  client_.idle_since = kNever;
  if (!got || *got == 0) return false;
  clients_.stats.received.add(*got);
  client_.received_bytes += *got;
  parser_.bounds = request_bounds(clients_.local).command;
  return true;
}

void ClientInput::read_until_closed(size_t queued_bytes) {
  if (consumed_ > buffer_.size() / 2) buffer_.erase(0, std::exchange(consumed_, 0));
  for (std::string bytes;; bytes.clear()) {
    report_memory(queued_bytes);
    if (env::read_more(stream_, bytes).value_or(0) == 0) return;
    clients_.stats.received.add(bytes.size());
    client_.received_bytes += bytes.size();
    buffer_ += bytes;
  }
}

void ClientInput::discard_rest() {
  reuse(buffer_, 0);
  report_memory(0);
  linger(clients_.local.env, stream_);
}

// Tells MemoryBudget::buffers how much memory this connection uses for incomplete and queued commands. To be called
// before each read. Most clients have no such commands.
void ClientInput::report_memory(size_t queued_bytes) {
  const size_t unfinished =
      buffer_.empty() ? 0 : buffer_.size() + std::min(need_, limits::kReadChunkBytes) + parser_.kept_bytes();
  client_.input_bytes = unfinished + queued_bytes;
  memory_share_.hold(client_.input_bytes, client_.is_evicted_last);
}

}  // namespace mneme::node
