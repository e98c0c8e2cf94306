#include "cmd/store/admin/http/server.h"

#include <fmt/format.h>

#include <list>

#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/service/frontend/linger.h"

namespace mneme::cmd::http {

namespace {

struct Connection {
  std::unique_ptr<env::Stream> stream;
  fiber::Scope* scope = nullptr;  // The scope of the connection's fiber; null until that fiber has started.
};

Result<void> refuse(Env& env, env::Stream& stream, const Response& refusal) {
  TRY(stream.write(as_bytes(head_of(refusal) + refusal.body)));
  node::linger(env, stream);
  return {};
}

Result<void> answer(Env& env, env::Stream& stream, const Handler& handler) {
  const Instant deadline = env.clock.now() + kRequestTime;
  for (std::string bytes;;) {
    const auto got = fiber::with_deadline(env.scheduler, env.clock.timers(), deadline,
                                          [&] { return env::read_more(stream, bytes); });
    if (!got && got.error().code == ErrorCode::kTimeout)
      return refuse(env, stream,
                    {Status::kRequestTimeout, fmt::format("a request must arrive within {} s\n", kRequestTime / 1s)});
    if (!got || *got == 0) return {};
    const auto parsed = parse_request(bytes);
    if (const auto* refusal = std::get_if<Response>(&parsed)) return refuse(env, stream, *refusal);
    if (const auto* request = std::get_if<Request>(&parsed)) {
      const Response response = handler(*request);
      TRY(stream.write(as_bytes(head_of(response))));
      return request->wants_body ? stream.write(as_bytes(response.body)) : Result<void>();
    }
  }
}

void serve_connection(Env& env, Connection& connection, const Handler& handler) {
  (void)fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    connection.scope = &scope;
    return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + kConnectionTime,
                                [&] { return answer(env, *connection.stream, handler); });
  });
}

}  // namespace

Result<void> serve(Env& env, env::Listener& listener, const Handler& handler) {
  std::list<Connection> connections;  // oldest first
  fiber::Condition ended(env.scheduler);
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    for (;;) {
      auto stream = TRY(listener.accept());
      env.scheduler.throw_if_cancelled();  // a cancelled fiber leaves its Connection behind, without a scope
      if (connections.size() == kMaxConnections) {
        const Connection& oldest = connections.front();
        oldest.stream->close();
        if (oldest.scope) oldest.scope->cancel();
        ended.wait_until([&] { return connections.size() < kMaxConnections; });
      }
      scope.spawn("http", [&, connection = connections.insert(connections.end(), Connection{std::move(stream)})] {
        serve_connection(env, *connection, handler);
        connections.erase(connection);
        ended.notify_one();
      });
    }
  });
}

}  // namespace mneme::cmd::http
