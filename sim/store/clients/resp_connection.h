// One connection to a node.
//
//   auto connection = TRY(RespConnection::open(env, address, 1s));
//   const std::string reply = TRY(connection.ask({"MNEME.SPLIT", "2"}));   // ":7\r\n"
//
// Each call suspends, for at most the timeout. Errors: kCorrupt if the node's reply is malformed; otherwise kTimeout or
// an error of the network. The connection cannot be used after an error.
#pragma once

#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"
#include "core/protocol/sexp.h"
#include "sim/store/model/finding.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

class RespConnection {
 public:
  // `env` must outlive the connection.
  static Result<RespConnection> open(Env& env, const env::Address& address, Duration timeout) {
    auto stream = with_timeout(env, timeout, [&] { return env.network.connect(address); });
    return RespConnection(env, TRY(std::move(stream)), timeout);
  }

  Result<void> send(std::string_view bytes) {
    return with_timeout(env_, timeout_, [&] { return stream_->write(as_bytes(bytes)); });
  }

  Result<void> send_commands(const std::vector<Words>& commands) {
    std::string out;
    for (const Words& words : commands)
      protocol::put_command(out, std::vector<std::string_view>(words.begin(), words.end()));
    sent_ += commands.size();
    return send(out);
  }

  // The next reply, in RESP. `wait` adds to the timeout.
  Result<std::string> receive(Duration wait = {}) {
    protocol::ReplyParser parser;
    for (const Instant deadline = env_.clock.now() + timeout_ + wait;;) {
      const auto step = parser.next(buffer_);
      if (step.progress == protocol::Progress::kDone) return take(step.length);
      if (step.progress == protocol::Progress::kError) return fail(ErrorCode::kCorrupt, step.error.message);
      TRY(read_more(deadline));
    }
  }

  // The body of the next frame of the S-expression protocol.
  Result<std::string> receive_frame() {
    for (const Instant deadline = env_.clock.now() + timeout_;;) {
      if (buffer_.starts_with('-'))
        return receive();  // a node with too many clients answers before it knows the protocol
      const auto frame = protocol::next_sexp_frame(buffer_);
      if (frame.progress == protocol::Progress::kDone) return take(frame.consumed).substr(protocol::kSexpLengthBytes);
      if (frame.progress == protocol::Progress::kError) return fail(ErrorCode::kCorrupt, std::string(frame.error));
      TRY(read_more(deadline));
    }
  }

  Result<std::string> ask(const Words& command) {
    TRY(send_commands({command}));
    return receive();
  }

  uint64_t sent() const { return sent_; }  // commands so far
  uint64_t id() const { return stream_->id(); }

 private:
  RespConnection(Env& env, std::unique_ptr<env::Stream> stream, Duration timeout)
      : env_(env), stream_(std::move(stream)), timeout_(timeout) {}

  Result<void> read_more(Instant deadline) {
    const size_t got = TRY(fiber::with_deadline(env_.scheduler, env_.clock.timers(), deadline,
                                                [&] { return env::read_more(*stream_, buffer_); }));
    if (got == 0) return fail(ErrorCode::kClosed, "the node closed the connection");
    return {};
  }

  std::string take(size_t bytes) {
    std::string taken = buffer_.substr(0, bytes);
    buffer_.erase(0, bytes);
    return taken;
  }

  Env& env_;
  std::unique_ptr<env::Stream> stream_;
  Duration timeout_;
  uint64_t sent_ = 0;
  std::string buffer_;  // received and not yet returned
};

// Whether the text begins with an error that faults or load may cause, such as -CLUSTERDOWN. Another attempt may
// succeed.
inline bool is_temporary_error(std::string_view reply) {
  constexpr std::string_view kPrefixes[] = {"-CLUSTERDOWN", "-LOADING", "-TRYAGAIN", "-UNCERTAIN", "-ERR max number"};
  return std::ranges::any_of(kPrefixes, [&](std::string_view prefix) { return reply.starts_with(prefix); });
}

inline Result<std::string> ask_once(Env& env, const env::Address& node, Duration timeout, const Words& command) {
  return TRY(RespConnection::open(env, node, timeout)).ask(command);
}

}  // namespace mneme::sim
