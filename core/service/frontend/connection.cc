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
void Connection::refuse(Clients& clients, env::Stream& stream) {
  if (std::has_single_bit(++clients.stats.rejected_connections))
    env::log_event(clients.local.env.trace, {env::TraceEvent::kPeerProblem}, env::Level::kWarn, "node",
                   "refused the client {}, {} so far: --max-clients and the limit of open files allow {} at a time",
                   env::to_string(stream.peer()), clients.stats.rejected_connections, clients.table.places());
  (void)stream.write(as_bytes(kTooMany));
}

std::shared_ptr<Connection> Connection::accept(Clients& clients, std::unique_ptr<env::Stream> stream) {
  ++clients.stats.connections;
  auto connection = std::make_shared<Connection>(clients, std::move(stream));
  if (const auto oldest = clients.table.take_excess()) {
    refuse(clients, *oldest);
    oldest->close();
  }
  return connection;
}

Connection::Connection(Clients& clients, std::unique_ptr<env::Stream> stream)
    : clients_(clients),
      stream_(std::move(stream)),
      client_{.stream = stream_.get(), .since = clients.local.env.clock.now()} {
  if (clients.local.config.client_silence > Duration(0)) stream_->limit_silence(clients.local.config.client_silence);
  if (!find_place()) clients_.table.add_unplaced(stream_);
}

Connection::~Connection() {
  clients_.table.remove_unplaced(stream_);
  leave_place();
}

bool Connection::find_place() {
  if (has_place()) return true;
  if (!clients_.table.add(client_)) return false;
  reset_login(clients_, client_);
  return true;
}

void Connection::leave_place() {
  if (has_place()) clients_.table.remove(client_);
}

bool Connection::read_first(std::string& buffer) {
  if (!has_place()) {
    const Instant deadline = clients_.local.env.clock.now() + kFirstBytesTimeout;
    auto got = fiber::with_deadline(clients_.local.env.scheduler, clients_.local.env.clock.timers(), deadline,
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
    clients_.table.remove_unplaced(stream_);
    return true;
  }
  refuse(clients_, *stream_);
  return false;
}

void Connection::is_peer() {
  clients_.table.remove_unplaced(stream_);
  leave_place();
}

}  // namespace mneme::node
