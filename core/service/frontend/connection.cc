#include "core/service/frontend/connection.h"

#include <bit>

#include "core/fiber/scope.h"
#include "core/service/admin/access/logins.h"

namespace mneme::node {

namespace {

constexpr std::string_view kTooMany = "-ERR max number of clients reached\r\n";
// How long a connection without a place may take to send its first bytes. Another node sends them at once.
constexpr Duration kFirstBytesTimeout = 1s;

}  // namespace

// Logs the 1st, 2nd, 4th... refusal, because there may be millions.
void Connection::refuse(Server& server, env::Stream& stream) {
  if (std::has_single_bit(++server.stats.rejected_connections))
    env::log_event(server.env.trace, {env::TraceEvent::kPeerProblem}, env::Level::kWarn, "node",
                   "refused the client {}, {} so far: --max-clients and the limit of open files allow {} at a time",
                   env::to_string(stream.peer()), server.stats.rejected_connections, server.clients.places());
  (void)stream.write(as_bytes(kTooMany));
}

std::shared_ptr<Connection> Connection::accept(Server& server, std::unique_ptr<env::Stream> stream) {
  ++server.stats.connections;
  auto connection = std::make_shared<Connection>(server, std::move(stream));
  if (const auto oldest = server.clients.take_excess()) {
    refuse(server, *oldest);
    oldest->close();
  }
  return connection;
}

Connection::Connection(Server& server, std::unique_ptr<env::Stream> stream)
    : server_(server), stream_(std::move(stream)), client_{.stream = stream_.get(), .since = server.env.clock.now()} {
  if (server.config.client_silence > Duration(0)) stream_->limit_silence(server.config.client_silence);
  if (!find_place()) server_.clients.add_unplaced(stream_);
}

Connection::~Connection() {
  server_.clients.remove_unplaced(stream_);
  leave_place();
}

bool Connection::find_place() {
  if (has_place()) return true;
  if (!server_.clients.add(client_)) return false;
  reset_login(server_, client_);
  return true;
}

void Connection::leave_place() {
  if (has_place()) server_.clients.remove(client_);
}

bool Connection::read_first(std::string& buffer) {
  if (!has_place()) {
    const Instant deadline = server_.env.clock.now() + kFirstBytesTimeout;
    auto got = fiber::with_deadline(server_.env.scheduler, server_.env.clock.timers(), deadline,
                                    [&] { return env::read_more(*stream_, buffer); });
    if (got || got.error().code != ErrorCode::kTimeout) return got && *got != 0;
    buffer.clear();
    if (!take_place()) return false;
  }
  auto got = env::read_more(*stream_, buffer);
  return got && *got != 0;
}

bool Connection::take_place() {
  if (find_place()) {
    server_.clients.remove_unplaced(stream_);
    return true;
  }
  refuse(server_, *stream_);
  return false;
}

void Connection::is_peer() {
  server_.clients.remove_unplaced(stream_);
  leave_place();
}

}  // namespace mneme::node
