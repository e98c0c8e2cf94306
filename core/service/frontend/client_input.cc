#include "core/service/frontend/client_input.h"

#include "core/service/frontend/linger.h"
#include "core/store/sites.h"

namespace mneme::node {

bool ClientInput::read(size_t queued_bytes) {
  drop_consumed(buffer_, std::exchange(consumed_, 0));
  memory_share_.hold(buffer_.size() + queued_bytes, client_.is_evicted_last);
  // On its way, each word of a request takes several times its place in the parser's list.
  constexpr size_t kListsOfWords = 10;
  const bool is_long = buffer_.size() > clients_.local.env.tuning.long_request_bytes;
  const size_t beside_buffer = queued_bytes + (is_long ? kListsOfWords * parser_.kept_bytes() : 0);
  ticket_.wait_for_room(buffer_.size() + beside_buffer + need_);
  memory_share_.awaits_client = true;
  report_memory(queued_bytes);
  const size_t wanted = clients_.local.env.random.rarely(Site::kTinyRead, client_.commands) ? 1 : 16 * limits::kKiB;
  client_.idle_since = clients_.idle.timeout_s() != 0 ? clients_.local.env.clock.now() : client_.last_active;
  ticket_.begin_read(buffer_.size() + beside_buffer);
  const auto got = env::read_more(stream_, buffer_, std::max(need_, wanted));
  ticket_.end_read(buffer_.size() + beside_buffer);
  memory_share_.awaits_client = false;
  update_account(queued_bytes);
  client_.idle_since = kNever;
  if (!got || *got == 0) return false;
  clients_.stats.received.add(*got);
  client_.received_bytes += *got;
  parser_.bounds = request_bounds(clients_.local).command;
  return true;
}

void ClientInput::read_until_closed(size_t queued_bytes) {
  ticket_.leave();  // the wait may have no end
  memory_share_.awaits_client = true;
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
  update_account(queued_bytes);
}

// Long buffers and lists grow by doubling. Their spare capacity is no reason to close a connection, but the cache must
// make room for it.
void ClientInput::reserve_beside_share(size_t queued_bytes) {
  const size_t all = buffer_.capacity() + parser_.kept_bytes() + queued_bytes;
  const bool is_long = all > 2 * limits::kKeptClientBufferBytes;
  spare_bytes_.resize(is_long ? all - std::min(all, client_.input_bytes) : 0);
}

}  // namespace mneme::node
