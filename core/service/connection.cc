#include "core/service/connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "core/base/tuning.h"
#include "core/fiber/scope.h"
#include "core/service/access/logins.h"

namespace mneme::node {

namespace {

constexpr std::string_view kTooMany = "-ERR max number of clients reached\r\n";
// How long a connection without a place may take to send its first bytes. Another node sends them at once.
constexpr Duration kFirstBytesTimeout = 1s;

size_t own_descriptors(const Server& server) {
  const size_t nodes = std::max(server.config.cluster.size(), server.map.map().nodes().size());
  return limits::kOwnDescriptors + server.config.reserved_descriptors +
         std::max<size_t>(nodes, 1) * limits::kDescriptorsPerNode;
}

}  // namespace

size_t places_for_clients(const Server& server) {
  const size_t limit = server.config.max_descriptors;
  if (limit == 0) return server.config.max_clients;
  const size_t own = own_descriptors(server);
  return std::min(server.config.max_clients, limit > own ? limit - own : 0);
}

size_t descriptors_for_files(const Config& config, const Tuning& tuning) {
  const size_t for_others = config.max_clients + config.reserved_descriptors + limits::kOwnDescriptors +
                            limits::kMaxClusterNodes * limits::kDescriptorsPerNode;
  const bool has_spare = config.max_descriptors == 0 || config.max_descriptors >= for_others + tuning.open_files;
  return has_spare ? tuning.open_files : std::min(tuning.open_files, limits::kOwnSortedFiles);
}

Result<void> check_descriptors(const Server& server) {
  const size_t places = places_for_clients(server);
  if (places == server.config.max_clients) return {};
  std::string sentence = fmt::format(
      "the limit of {} open files leaves room for {} clients, because the node needs {} itself; for --max-clients {}, "
      "raise it to {} (ulimit -n, or LimitNOFILE of systemd)",
      server.config.max_descriptors, places, own_descriptors(server), server.config.max_clients,
      own_descriptors(server) + server.config.max_clients);
  if (places == 0) return fail(ErrorCode::kInvalid, std::move(sentence));
  env::log_event(server.env.trace, {env::TraceEvent::kRoutine}, env::Level::kWarn, "node", "{}", sentence);
  return {};
}

// Logs the 1st, 2nd, 4th... refusal, because there may be millions.
void Connection::refuse(Server& server, env::Stream& stream) {
  if (std::has_single_bit(++server.stats.rejected_connections))
    env::log_event(server.env.trace, {env::TraceEvent::kPeerProblem}, env::Level::kWarn, "node",
                   "refused the client {}, {} so far: --max-clients and the limit of open files allow {} at a time",
                   env::to_string(stream.peer()), server.stats.rejected_connections, places_for_clients(server));
  (void)stream.write(as_bytes(kTooMany));
}

std::shared_ptr<Connection> Connection::accept(Server& server, std::unique_ptr<env::Stream> stream) {
  ++server.stats.connections;
  auto connection = std::make_shared<Connection>(server, std::move(stream));
  if (server.unplaced.size() > server.env.tuning.unplaced_connections) {
    const std::shared_ptr<env::Stream> oldest = server.unplaced.front();
    server.unplaced.erase(server.unplaced.begin());
    refuse(server, *oldest);
    oldest->close();
  }
  return connection;
}

Connection::Connection(Server& server, std::unique_ptr<env::Stream> stream)
    : server_(server), stream_(std::move(stream)), client_{.stream = stream_.get(), .since = server.env.clock.now()} {
  if (server.config.client_silence > Duration(0)) stream_->limit_silence(server.config.client_silence);
  if (!find_place()) server_.unplaced.push_back(stream_);
}

Connection::~Connection() {
  std::erase(server_.unplaced, stream_);
  leave_place();
}

bool Connection::find_place() {
  if (has_place()) return true;
  if (server_.clients.size() >= places_for_clients(server_)) return false;
  client_.id = ++server_.clients_made;
  reset_login(server_, client_);
  server_.clients[client_.id] = &client_;
  if (server_.config.connections) *server_.config.connections = server_.clients.size();
  return true;
}

void Connection::leave_place() {
  if (!has_place()) return;
  server_.clients.erase(client_.id);
  client_.id = 0;
  if (server_.config.connections) *server_.config.connections = server_.clients.size();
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
    std::erase(server_.unplaced, stream_);
    return true;
  }
  refuse(server_, *stream_);
  return false;
}

void Connection::is_peer() {
  std::erase(server_.unplaced, stream_);
  leave_place();
}

}  // namespace mneme::node
