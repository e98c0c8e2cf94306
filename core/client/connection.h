// A connection to one server that has a single user, as the tools need it: cluster, backup, restore and import.
//
//   Connection connection = TRY(Connection::open(dialer, address));
//   TRY(connection.call({"SELECT", "3"}));
//   Commands commands;
//   commands.add({"DUMP", "a"});
//   commands.add({"DUMP", "b"});
//   const std::vector<protocol::Reply> replies = TRY(connection.exchange(commands));
//
// Client (client.h) chooses nodes and shares its connections, so it allows no SELECT, MULTI or WATCH. A Connection
// allows them, and never sends anything twice: the caller decides what is safe to retry() (retry.h).
//
// Errors of a Connection name the server:
//   kUnavailable  no connection, no reply in time, or a transient error reply such as CLUSTERDOWN. The commands may
//                 have been executed. Destroy the connection; a retry on a new one may succeed.
//   kRefused      any other error reply; a retry does not help
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/env/clock.h"
#include "core/env/network.h"
#include "core/fiber/fiber.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"

namespace mneme::client {

inline bool is_error(const protocol::Reply& reply) { return reply.kind == protocol::Reply::Kind::kError; }

// An empty `user` is the default user.
std::vector<std::string_view> auth_command(std::string_view password, std::string_view user);
// Sends AUTH on a stream on which no other reply is outstanding. The caller sets the deadline. Fails with kRefused if
// the node rejects the password, kUnavailable if it does not know the users yet or has too many clients, and
// kUnsupported if it answers DENIED. Suspends.
Result<void> give_password(env::Stream& stream, std::string_view password, std::string_view user = {});

// Encoded commands that are sent together.
struct Commands {
  std::string bytes;
  size_t count = 0;

  Commands& add(std::span<const std::string_view> words) {
    protocol::put_command(bytes, words);
    ++count;
    return *this;
  }
  Commands& add(std::initializer_list<std::string_view> words) { return add(std::span(words.begin(), words.size())); }
};

// How a tool reaches its servers. Must outlive its connections.
struct Dialer {
  using Connect = std::function<Result<std::unique_ptr<env::Stream>>(const env::Address&)>;

  fiber::Scheduler& scheduler;
  env::Clock& clock;
  Connect connect;   // may also log in
  Duration silence;  // A server counts as unavailable after this time without a byte.
  // If true, a reply that is malformed, or beyond the bounds of protocol/reply_reader.h, is kRefused. If false, a
  // malformed reply is kUnavailable, one with too many elements is kTooLarge, and a bulk string may have 4 GiB.
  bool is_strict = false;
  std::string_view (*advice_for)(std::string_view error) = nullptr;  // its result ends the message of refusal()
  // For a caller that reports the cause instead of calling retry(): the errors of `connect` and of the stream stay as
  // they are, silence is kTimeout, and the end of the stream is kClosed.
  bool keeps_errors = false;
};

class Connection {
 public:
  // Takes a bulk string chunk by chunk.
  using Sink = std::function<Result<void>(std::string_view)>;
  // Gets the number of a command, from 0, whose reply is a bulk string of over limits::kReadChunkBytes. Unless the
  // result is empty, the string goes there, and the reply has no text. Not for a strict Dialer.
  using ChooseSink = std::function<Sink(size_t number, size_t bytes)>;

  // These suspend. One fiber may send while another one receives.
  static Result<Connection> open(const Dialer& dialer, const env::Address& address);
  Result<void> send(const Commands& commands);
  Result<protocol::Reply> receive();  // makes a refusal() of an error reply
  // For bulk loads: lets commands on different keys overtake each other. Does nothing where the server cannot.
  Result<void> give_up_order();
  Result<protocol::Reply> receive_any() { return next_reply({}, 0); }           // Also returns an error reply.
  Result<protocol::Reply> call(std::initializer_list<std::string_view> words);  // send() and receive()
  // Returns one reply for each command, also error replies.
  Result<std::vector<protocol::Reply>> exchange(const Commands& commands, const ChooseSink& choose_sink = {});
  // For data that is no reply, as after PSYNC. Returns at least one byte; valid until the next call.
  Result<std::string_view> receive_bytes();

  // The Error for the text of an error reply.
  std::unexpected<Error> refusal(std::string_view error) const;
  // The first refusal() with kUnavailable among these replies, if any.
  Result<void> check_available(std::span<const protocol::Reply> replies) const;
  // The Error for a reply of the wrong form; see Dialer::is_strict.
  std::unexpected<Error> wrong_reply() const;

 private:
  Connection(const Dialer& dialer, const env::Address& address) : dialer_(&dialer), name_(env::to_string(address)) {}
  template <class Fn>
  auto in_time(Fn fn) -> decltype(fn());
  Result<protocol::Reply> next_reply(const ChooseSink& choose_sink, size_t number);
  Result<protocol::Reply> next_long_bulk(size_t size, const Sink& sink);
  Result<void> fill();
  std::string_view unread() const { return std::string_view(buffer_).substr(consumed_); }

  const Dialer* dialer_;
  std::string name_;
  std::unique_ptr<env::Stream> stream_;
  std::string buffer_;
  size_t consumed_ = 0;  // The number of bytes of buffer_ that were consumed.
};

}  // namespace mneme::client
