// The bytes that a Redis client has sent: reads and parses them, and accounts for their memory.
//
//   while (input.next().progress != Progress::kMore) ...   // the words point into the buffer
//   input.leave_intake();                                  // when these commands are answered
//   if (!input.read(queued_bytes)) return;                 // invalidates the words
//
// `queued_bytes` is the memory of the connection's transaction, which counts against the same bounds.
#pragma once

#include <algorithm>
#include <string>

#include "core/protocol/request.h"
#include "core/service/clients/clients.h"
#include "core/service/clients/request_bounds.h"

namespace mneme::node {

class ClientInput {
 public:
  // `first`: the bytes already read from the stream.
  ClientInput(Clients& clients, Client& client, env::Stream& stream, std::string first)
      : clients_(clients), client_(client), stream_(stream), buffer_(std::move(first)) {
    parser_.bounds = request_bounds(clients.local).command;
  }

  protocol::RequestParser::Step next() {
    parser_.restrict(clients_.must_authenticate(client_));
    const auto step = parser_.next(std::string_view(buffer_).substr(consumed_));
    command_at_ = consumed_;
    consumed_ += step.consumed;
    need_ = step.progress == protocol::Progress::kMore ? std::max<size_t>(step.need, 1) : 0;
    return step;
  }
  const protocol::CommandBounds& bounds() const { return parser_.bounds; }
  bool is_all_parsed() const { return consumed_ == buffer_.size(); }
  // The position of the last command that next() has returned. Valid until the next read.
  size_t position_of_command() const { return command_at_; }
  void go_back_to(size_t position) {
    parser_.restart();
    consumed_ = position;
    need_ = 0;
  }
  // Whether the words stay valid until the next read. Those of inline commands do not: the parser reuses their memory.
  bool holds(kv::Args args) const {
    return std::ranges::all_of(args, [&](std::string_view arg) {
      return arg.data() >= buffer_.data() && arg.data() + arg.size() <= buffer_.data() + buffer_.size();
    });
  }

  // Suspends until the node has room (intake.h) and more bytes have arrived. Returns false if the connection is closed.
  bool read(size_t queued_bytes);
  // Suspends until the client has gone. Only a read shows that, so further commands are buffered meanwhile.
  void read_until_closed(size_t queued_bytes);
  // Brings the node's memory account up to date between two reads. `queued_bytes`: all that the transaction has
  // allocated.
  void update_account(size_t queued_bytes) {
    if (buffer_.capacity() + queued_bytes > 2 * limits::kKeptClientBufferBytes || spare_bytes_.bytes() != 0)
      reserve_beside_share(queued_bytes);
  }
  void leave_intake() { ticket_.leave(); }
  // Frees the buffer, and discards what the client still sends (linger.h). Suspends.
  void discard_rest();

 private:
  void report_memory(size_t queued_bytes);
  void reserve_beside_share(size_t queued_bytes);

  Clients& clients_;
  Client& client_;
  env::Stream& stream_;
  protocol::RequestParser parser_;
  std::string buffer_;
  size_t consumed_ = 0;  // bytes at the beginning of `buffer_` that are parsed
  size_t need_ = 0;      // minimum number of bytes missing for the next command; 0: `buffer_` may have more commands
  size_t command_at_ = 0;
  Buffers::Share memory_share_{clients_.memory.buffers, stream_};
  replica::MemoryAccount::Reservation spare_bytes_{clients_.local.storage.account, replica::Consumer::kRequests};
  Intake::Ticket ticket_{clients_.memory.intake};
};

}  // namespace mneme::node
