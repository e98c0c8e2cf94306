// The part of RespSession that executes a blocking command, and watches the connection meanwhile.
#include "core/service/blocking/waiter.h"
#include "core/service/resp_session.h"

namespace mneme::node {

// The command is a batch by itself. Earlier replies are sent first, because the wait may be long.
void RespSession::block(const kv::CommandSpec& spec, kv::Args args) {
  execute_batch();
  if (!send_replies()) client_.killed = true;
  batch_begun_ = server_.env.clock.now();
  ClientRequest request = request_for(spec, args);
  request.keep_args();  // `buffer_` may grow
  Waiter waiter(server_, client_, request, *BlockingCommand::parse(spec, request.args()));
  (void)fiber::with_scope(server_.env.scheduler, [&](fiber::Scope& scope) {
    scope.spawn_daemon("blocked client", [&] {
      read_until_closed();
      client_.killed = true;
      waiter.unblock(Waiter::Unblock::kTimeout);
    });
    waiter.run();
  });
  batch_begun_ = batch_begun_ + waiter.waited();
  // A client that has only closed its sending side must not take this for a timeout.
  if (client_.killed && is_null_reply(request.text)) return;
  add_request(std::move(request));
  execute_batch();
}

// Only a read shows that the client has gone, so its further commands are read, too. Server::buffers bounds them.
void RespSession::read_until_closed() {
  if (consumed_ > buffer_.size() / 2) buffer_.erase(0, std::exchange(consumed_, 0));
  for (std::string bytes;; bytes.clear()) {
    report_memory();
    if (env::read_more(stream_, bytes).value_or(0) == 0) return;
    server_.stats.received.add(bytes.size());
    buffer_ += bytes;
  }
}

}  // namespace mneme::node
