#include "sim/guest/network/socket.h"

namespace mneme::sim::guest {

namespace {
// With this, the default buffer holds about 256 small datagrams, as on Linux.
constexpr int64_t kDatagramOverhead = 832;
}  // namespace

int64_t Socket::get_option(OptionName option, Bytes& value) {
  if (option != OptionName{SOL_SOCKET, SO_ERROR}) return options_.get(option, value);
  value = packed(static_cast<int>(-take_error()));
  return 0;
}

void Socket::changed(uint32_t edges) {
  ++changes_;
  watches_.update(events(), edges);
}

int64_t Socket::take_error() {
  const int error = std::exchange(error_, 0);
  changed();
  return -error;
}

void Socket::shut(int how) {
  input_is_shut_ |= how != SHUT_WR;
  output_is_shut_ |= how != SHUT_RD;
}

uint32_t Socket::closing_events() const {
  uint32_t ready = error_ != 0 ? POLLERR : 0;
  if (input_is_shut_) ready |= kReadable | POLLRDHUP;
  if (input_is_shut_ && output_is_shut_) ready |= POLLHUP;
  return ready;
}

void DatagramQueue::push(SocketMessage datagram, int max_bytes) {
  if (bytes_ > max_bytes) return;
  bytes_ += std::ssize(datagram.data) + kDatagramOverhead;
  datagrams_.push_back(std::move(datagram));
}

int64_t DatagramQueue::pop(SocketMessage& message, size_t room, int flags) {
  if (datagrams_.empty()) return -EAGAIN;
  const int64_t size = next_size();
  message = datagrams_.front();
  message.data.resize(std::min(room, message.data.size()));
  if (flags & MSG_PEEK) return size;
  bytes_ -= size + kDatagramOverhead;
  datagrams_.pop_front();
  return size;
}

}  // namespace mneme::sim::guest
