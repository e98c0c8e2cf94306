// A connection of TcpNetwork: the waits of env::Stream around a Channel, and the choice of the thread that moves its
// bytes.
//
// Only a stream that sends with write_some() goes to an I/O thread. Those are the streams of clients; between nodes,
// the switches of threads would delay each commit.
#pragma once

#include <memory>
#include <optional>

#include "core/env/network.h"
#include "net/channel.h"
#include "net/io_threads.h"
#include "net/silence_limit.h"
#include "net/socket.h"

namespace mneme::net {

class TcpStream final : public env::Stream {
 public:
  // Takes ownership of the descriptor. `io_threads` may be null; it and `loop` must outlive the stream.
  TcpStream(EventLoop& loop, int descriptor, env::Address peer, uint64_t id, IoThreads* io_threads);
  ~TcpStream() override;

  // From now on, reads and writes go through the cipher. If the cipher fails, they fail with kInvalid and its error
  // message. `received` has bytes for the cipher that the caller has read already.
  void encrypt_with(std::unique_ptr<Cipher> cipher, std::string_view received);

  Result<size_t> read(std::span<uint8_t> into) override;
  Result<void> write(ByteView data) override;
  Result<size_t> write_some(ByteView data) override;
  void close() override;
  void limit_silence(Duration limit) override;
  bool has_ended() const override { return broken_ || socket_.has_ended(); }
  const env::Address& peer() const override { return peer_; }
  uint64_t id() const override { return id_; }
  Socket& socket() { return socket_; }

 private:
  void choose_io_thread();
  void take(const Channel::Events& found);
  bool post(ByteView data);
  Result<size_t> send(ByteView data);
  std::unexpected<Error> closed_here() const;
  std::unexpected<Error> broken(int error);

  EventLoop& loop_;
  IoThreads* const io_threads_;
  IoThread* io_thread_ = nullptr;  // The thread that watches the socket; null if the event loop does.
  Socket socket_;
  const std::shared_ptr<Channel> channel_;
  const env::Address peer_;
  const uint64_t id_;
  bool broken_ = false;
  bool has_sent_itself_ = false;  // The reactor has called send() since the last post().
  std::optional<SilenceLimit> silence_limit_;
};

}  // namespace mneme::net
