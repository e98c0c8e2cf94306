#include "net/tcp_stream.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>

#include <system_error>
#include <utility>

#include "core/base/check.h"

namespace mneme::net {

TcpStream::TcpStream(EventLoop& loop, int descriptor, env::Address peer, uint64_t id, IoThreads* io_threads)
    : loop_(loop),
      io_threads_(io_threads),
      socket_(loop, descriptor),
      channel_(std::make_shared<Channel>(descriptor)),
      peer_(std::move(peer)),
      id_(id) {
  channel_->on_events = [this](const Channel::Events& found) { take(found); };
}

// NOLINTNEXTLINE(bugprone-exception-escape): only if memory is exhausted, which ends the process anyway
TcpStream::~TcpStream() {
  CHECK(!socket_.has_waiters());
  close();
}

// The cipher may have found the end in `received`, which no event announces.
void TcpStream::encrypt_with(std::unique_ptr<Cipher> cipher, std::string_view received) {
  channel_->use(std::move(cipher), received);
  if (!received.empty()) socket_.undrained();
}

Result<size_t> TcpStream::read(std::span<uint8_t> into) {
  CHECK(!into.empty());
  loop_.scheduler().throw_if_cancelled();
  loop_.scheduler().yield_if_due();
  for (bool has_found_nothing = false;;) {
    if (!socket_.is_open()) return closed_here();
    const Channel::Moved got = channel_->receive(into, socket_.readable());
    if (got.is_drained) socket_.drained();
    if (got.error == 0) return got.bytes;
    if (got.error != EAGAIN) return broken(got.error);
    // The connection has ended. A first attempt may have found a part of the cipher's record.
    if (socket_.readable()) {
      if (has_found_nothing) return broken(ECONNRESET);
      has_found_nothing = true;
    }
    socket_.wait_readable();
  }
}

Result<void> TcpStream::write(ByteView data) {
  loop_.scheduler().throw_if_cancelled();
  loop_.scheduler().yield_if_due();
  for (;;) {
    data = data.subspan(TRY(send(data)));
    if (data.empty()) return {};
    try {
      socket_.wait_writable();
    } catch (const fiber::Cancelled&) {
      channel_->abandon_rest();
      throw;
    }
  }
}

Result<size_t> TcpStream::write_some(ByteView data) {
  if (io_threads_ != nullptr && !broken_ && socket_.is_open()) choose_io_thread();
  if (!post(data)) return send(data);
  if (silence_limit_) silence_limit_->sent();
  return data.size();
}

void TcpStream::close() {
  constexpr size_t kDiscardedBytes = 1 << 20;
  if (!socket_.is_open()) return;
  channel_->close();
  if (io_thread_ != nullptr) std::exchange(io_thread_, nullptr)->release(channel_, socket_.descriptor());
  // Discard unread bytes. Otherwise the kernel sends a reset, and the other side may lose the last reply, which can
  // be the error message that explains why the connection is closed.
  ::recv(socket_.descriptor(), nullptr, kDiscardedBytes, MSG_TRUNC | MSG_DONTWAIT);
  silence_limit_.reset();
  socket_.close();
}

void TcpStream::limit_silence(Duration limit) {
  if (socket_.is_open() && !peer_.is_path()) silence_limit_.emplace(loop_, socket_.descriptor(), limit);
}

// The new watch begins before the old one ends, and reports the socket's state first. So no event is lost.
void TcpStream::choose_io_thread() {
  const bool wants_io_thread = io_threads_->is_worth_while();
  if (wants_io_thread == (io_thread_ != nullptr)) return;
  if (!wants_io_thread) {
    if (socket_.attach()) std::exchange(io_thread_, nullptr)->release(channel_, socket_.descriptor());
  } else if (IoThread& io_thread = io_threads_->of_stream(id_); io_thread.adopt(*channel_, socket_.descriptor())) {
    io_thread_ = &io_thread;
    loop_.unwatch(socket_.descriptor());
  }
}

void TcpStream::take(const Channel::Events& found) {
  if (found.events != 0) socket_.ready(found.events);
  if (found.has_bytes) socket_.wake_reader();
  if (found.is_stuck) (void)send({});
}

// Posts only bytes for which the kernel has room, so that close() loses none. Returns false if the caller must send the
// data.
bool TcpStream::post(ByteView data) {
  constexpr size_t kAddedByCipher = 32;
  if (io_thread_ == nullptr || broken_ || data.size() + kAddedByCipher > socket_.room) return false;
  // An I/O thread may have seen the room before the reactor has filled it.
  if (pollfd watched{socket_.descriptor(), POLLOUT}; has_sent_itself_ && ::poll(&watched, 1, 0) != 1) return false;
  has_sent_itself_ = false;
  const Channel::Posted posted = channel_->post(data);
  if (posted == Channel::Posted::kRefused) return false;
  socket_.room -= data.size() + kAddedByCipher;
  if (posted == Channel::Posted::kFirst) io_thread_->send_soon(channel_);
  return true;
}

Result<size_t> TcpStream::send(ByteView data) {
  if (!socket_.is_open()) return closed_here();
  socket_.room = 0;
  has_sent_itself_ = true;
  const Channel::Moved sent = channel_->send(data);
  if (sent.error != 0 && sent.error != EAGAIN) return broken(sent.error);
  if (silence_limit_) silence_limit_->sent();
  if (sent.error == 0) return sent.bytes;
  socket_.full();
  // Posted bytes have no writer that waits for them.
  if (io_threads_ != nullptr) socket_.on_writable = [this] { (void)send({}); };
  return sent.bytes;
}

std::unexpected<Error> TcpStream::closed_here() const {
  return fail(ErrorCode::kClosed, fmt::format("the connection with {} was closed here", env::to_string(peer_)));
}

std::unexpected<Error> TcpStream::broken(int error) {
  broken_ = true;
  if (error == Channel::kCipherFailed) return fail(ErrorCode::kInvalid, channel_->failure());
  return fail(ErrorCode::kClosed, fmt::format("the connection with {} broke: {}", env::to_string(peer_),
                                              std::generic_category().message(error)));
}

}  // namespace mneme::net
