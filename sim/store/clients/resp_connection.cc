#include "sim/store/clients/resp_connection.h"

#include <algorithm>

#include "core/fiber/scope.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"
#include "core/protocol/sexp.h"

namespace mneme::sim {

Result<RespConnection> RespConnection::open(Env& env, const env::Address& address, Duration timeout) {
  auto stream = TRY(fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + timeout,
                                         [&] { return env.network.connect(address); }));
  return RespConnection(env, std::move(stream), timeout);
}

Result<void> RespConnection::send(std::string_view bytes) {
  return fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + timeout_,
                              [&] { return stream_->write(as_bytes(bytes)); });
}

Result<void> RespConnection::read_more(Instant deadline) {
  const size_t got = TRY(fiber::with_deadline(env_.scheduler, env_.clock.timers(), deadline,
                                              [&] { return env::read_more(*stream_, buffer_); }));
  if (got == 0) return fail(ErrorCode::kClosed, "the node closed the connection");
  return {};
}

std::string RespConnection::take(size_t bytes) {
  std::string taken = buffer_.substr(0, bytes);
  buffer_.erase(0, bytes);
  return taken;
}

Result<std::string> RespConnection::receive(Duration wait) {
  protocol::ReplyParser parser;
  for (const Instant deadline = env_.clock.now() + timeout_ + wait;;) {
    const auto step = parser.next(buffer_);
    if (step.progress == protocol::Progress::kDone) return take(step.length);
    if (step.progress == protocol::Progress::kError) return fail(ErrorCode::kCorrupt, step.error.message);
    TRY(read_more(deadline));
  }
}

Result<std::string> RespConnection::receive_frame() {
  for (const Instant deadline = env_.clock.now() + timeout_;;) {
    if (buffer_.starts_with('-'))
      return receive();  // a node with too many clients answers before it knows the protocol
    const auto frame = protocol::next_sexp_frame(buffer_);
    if (frame.progress == protocol::Progress::kDone) return take(frame.consumed).substr(protocol::kSexpLengthBytes);
    if (frame.progress == protocol::Progress::kError) return fail(ErrorCode::kCorrupt, std::string(frame.error));
    TRY(read_more(deadline));
  }
}

Result<std::string> RespConnection::ask(const std::vector<std::string>& command) {
  std::string out;
  protocol::put_command(out, std::vector<std::string_view>(command.begin(), command.end()));
  TRY(send(out));
  return receive();
}

bool is_temporary_error(std::string_view reply) {
  constexpr std::string_view kPrefixes[] = {"-CLUSTERDOWN", "-LOADING", "-TRYAGAIN", "-UNCERTAIN", "-ERR max number"};
  return std::ranges::any_of(kPrefixes, [&](std::string_view prefix) { return reply.starts_with(prefix); });
}

}  // namespace mneme::sim
