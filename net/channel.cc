#include "net/channel.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

namespace mneme::net {

namespace {

constexpr size_t kInboxBytes = size_t{32} * 1024;   // received at a time
constexpr size_t kSealedBytes = size_t{64} * 1024;  // encrypted at a time
constexpr size_t kKeptBytes = size_t{4} * 1024;     // The max capacity that an empty buffer keeps.

void empty_buffer(std::string& buffer) {
  buffer.clear();
  if (buffer.capacity() > kKeptBytes) buffer.shrink_to_fit();
}

}  // namespace

void Channel::use(std::unique_ptr<Cipher> cipher, std::string_view received) {
  const auto moving = lock(moving_);
  cipher_ = std::move(cipher);
  deliver(received);
}

void Channel::close() {
  on_events = nullptr;
  const auto moving = lock(moving_);
  const int error = send_outbox();
  if (cipher_ && (error == 0 || error == kCipherFailed)) {
    cipher_->close(unsent_);
    (void)send_unsent();
  }
  descriptor_ = -1;
}

// --- Receiving

Channel::Moved Channel::call_recv(std::span<uint8_t> into) {
  for (;;) {
    const ssize_t got = ::recv(descriptor_, into.data(), into.size(), 0);
    // A short read has emptied the buffer (epoll(7)). Noting it saves a call that returns EAGAIN.
    if (got > 0) return {.bytes = static_cast<size_t>(got), .is_drained = static_cast<size_t>(got) < into.size()};
    // After a reset that an earlier call has got, recv() returns 0 as if the connection had ended normally.
    if (got == 0) return {.error = error_};
    if (errno == EAGAIN) return {.error = EAGAIN, .is_drained = true};
    if (errno != EINTR) return {.error = error_ = errno};
  }
}

void Channel::deliver(std::string_view received) {
  if (cipher_) {
    const Cipher::Opened opened = cipher_->open(received, scratch_);
    has_ended_ = opened != Cipher::Opened::kGoesOn;
    if (opened == Cipher::Opened::kFailed) error_ = kCipherFailed;
    received = scratch_;
  }
  {
    const auto boxes = lock(boxes_);
    inbox_ += received;
    has_reader_ = has_reader_ && inbox_.empty() && !has_ended_;
  }
  empty_buffer(scratch_);
}

Channel::Moved Channel::fill_inbox() {
  if (has_ended_) return {.error = error_};
  std::array<uint8_t, kInboxBytes> bytes;
  const Moved got = call_recv(bytes);
  if (got.bytes > 0) deliver(as_text(std::span(bytes).first(got.bytes)));
  // No event would announce the end that the cipher has found.
  return {got.bytes, got.error, got.is_drained && !has_ended_};
}

// Returns EAGAIN if the inbox is empty.
Channel::Moved Channel::take_from_inbox(std::span<uint8_t> into) {
  const auto boxes = lock(boxes_);
  has_reader_ = inbox_.empty();
  if (has_reader_) return {.error = EAGAIN};
  const size_t count = inbox_.copy(reinterpret_cast<char*>(into.data()), into.size(), taken_);
  taken_ += count;
  if (taken_ == inbox_.size()) {
    empty_buffer(inbox_);
    taken_ = 0;
  }
  return {count};
}

Channel::Moved Channel::receive(std::span<uint8_t> into, bool asks_kernel) {
  if (!asks_kernel) return take_from_inbox(into);
  const auto moving = lock(moving_);
  Moved taken = take_from_inbox(into);
  if (taken.bytes > 0) return taken;
  if (!cipher_) {
    taken = call_recv(into);
    const auto boxes = lock(boxes_);
    has_reader_ = taken.error == EAGAIN;
    return taken;
  }
  // A cipher may need several reads for one record.
  while (taken.bytes == 0 && !taken.is_drained) {
    const Moved got = fill_inbox();
    if (got.bytes == 0) return got;
    taken = take_from_inbox(into);
    taken.is_drained = got.is_drained;
  }
  return taken;
}

Channel::Events Channel::receive_ahead(uint32_t events) {
  // The reactor finds out by itself how a connection has ended.
  if ((events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != EPOLLIN) return {events};
  const auto moving = lock(moving_);
  if (const auto boxes = lock(boxes_); descriptor_ < 0 || !has_reader_) return {events};
  const Moved got = fill_inbox();
  return {.events = got.is_drained ? events & ~uint32_t{EPOLLIN} : events, .has_bytes = got.bytes > 0};
}

// --- Sending

Channel::Moved Channel::call_send(std::string_view bytes) {
  size_t accepted = 0;
  while (accepted < bytes.size()) {
    const ssize_t sent = ::send(descriptor_, bytes.data() + accepted, bytes.size() - accepted, MSG_NOSIGNAL);
    if (sent >= 0)
      accepted += static_cast<size_t>(sent);
    else if (errno == EAGAIN)
      return {accepted, EAGAIN};
    else if (errno != EINTR)
      return {accepted, error_ = errno};
  }
  return {accepted};
}

// Adds to `unsent_`.
int Channel::seal(std::string_view plain) {
  if (!cipher_)
    unsent_ += plain;
  else if (!cipher_->seal(plain, unsent_))
    error_ = kCipherFailed;
  has_ended_ |= error_ == kCipherFailed;
  return error_;
}

int Channel::send_unsent() {
  if (unsent_.empty()) return 0;
  const Moved sent = call_send(unsent_);
  unsent_.erase(0, sent.bytes);
  if (unsent_.empty()) empty_buffer(unsent_);
  const auto boxes = lock(boxes_);
  is_stuck_ = !unsent_.empty();
  return sent.error;
}

int Channel::send_outbox() {
  if (error_ != 0) return error_;
  if (const auto boxes = lock(boxes_); !outbox_.empty()) scratch_.swap(outbox_);
  if (!scratch_.empty()) (void)seal(scratch_);
  empty_buffer(scratch_);
  return error_ != 0 ? error_ : send_unsent();
}

Channel::Moved Channel::send(ByteView data) {
  const auto moving = lock(moving_);
  if (const int error = send_outbox(); error != 0) return {.error = error};
  if (!cipher_) return call_send(as_text(data));
  for (size_t accepted = 0;;) {
    const size_t reported = std::min(unreported_, data.size() - accepted);
    unreported_ -= reported;
    accepted += reported;
    if (accepted == data.size()) return {accepted};
    unreported_ = std::min(data.size() - accepted, kSealedBytes);
    if (seal(as_text(data.subspan(accepted, unreported_))) != 0) return {accepted, error_};
    if (const int error = send_unsent(); error != 0) return {accepted, error};
  }
}

Channel::Posted Channel::post(ByteView data) {
  const auto boxes = lock(boxes_);
  if (is_stuck_ || unreported_ > 0) return Posted::kRefused;
  const bool is_first = outbox_.empty();
  outbox_ += as_text(data);
  return is_first ? Posted::kFirst : Posted::kAdded;
}

Channel::Events Channel::send_posted() {
  const auto moving = lock(moving_);
  return {.is_stuck = descriptor_ >= 0 && send_outbox() != 0};
}

}  // namespace mneme::net
