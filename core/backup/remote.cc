#include "core/backup/remote.h"

#include <fmt/format.h>

#include <utility>

#include "core/client/outcome.h"

namespace mneme::backup {

using client::Connection;
using protocol::Reply;

namespace {

// A node learns the size of the data only at intervals, so it may refuse writes for this long after a FLUSHALL. Further
// retries do not help.
constexpr Duration kStaleDataSize = 3s;

std::string_view remedy_for(std::string_view error) {
  if (error.starts_with("NOAUTH")) return "; give --password-file, or set MNEME_PASSWORD";
  if (error.starts_with("NOPERM")) return "; a backup needs +mneme.backup +acl|list %R~*, and a restore +@all ~*";
  if (client::cause_of(error) == client::Cause::kUnknownCommand) return "; it is no node of Mneme, or needs an upgrade";
  return {};
}

}  // namespace

std::vector<std::string> texts_of(Reply array) {
  std::vector<std::string> texts;
  texts.reserve(array.elements.size());
  for (Reply& element : array.elements) texts.push_back(std::move(element.text));
  return texts;
}

RemoteCluster::RemoteCluster(Env& env, const Access& access)
    : access_(access),
      dialer_{env.scheduler, env.clock, access.connect, access.reply_timeout, /*is_strict=*/true, remedy_for} {
  if (!dialer_.connect) dialer_.connect = std::bind_front(&env::Network::connect, &env.network);
}

Result<void> RemoteCluster::open() {
  auto connection = connect_to_first();
  if (!connection)
    return fail(ErrorCode::kUnavailable,
                connection.error().message + "; check --node, and the options for login and TLS");
  connection_ = std::move(*connection);
  return retry([this] { return renew_map(); });
}

Result<void> RemoteCluster::read_map(Connection& connection) {
  const Reply reply = TRY(connection.call({"MNEME.BACKUP", "MAP"}));
  if (reply.elements.size() != 2) return connection.wrong_reply();
  auto map = shard::Map::decode(reply.elements[1].text);
  if (!map || !map->cluster()) return connection.wrong_reply();
  if (!map_.cluster())
    first_ = NodeId(static_cast<uint64_t>(reply.elements[0].integer));
  else if (map->cluster() != map_.cluster())
    return fail(ErrorCode::kUnavailable, "an address of the cluster leads to a node of another cluster");
  if (map->version() >= map_.version()) map_ = std::move(*map);
  return {};
}

// Each call but the first asks the next node, because a node that is cut off keeps an old map.
Result<void> RemoteCluster::renew_map() {
  std::optional<Connection> connection = std::exchange(connection_, std::nullopt);
  if (map_.cluster())
    connection = TRY(connect(next_node()));
  else if (!connection)
    connection = TRY(connect_to_first());
  TRY(read_map(*connection));
  TRY(connection->give_up_order());
  connection_ = std::move(connection);
  return {};
}

Result<void> RemoteCluster::refresh_map() {
  return retry([this]() -> Result<void> {
    if (!connection_) return renew_map();
    Result<void> read = read_map(*connection_);
    if (!read) connection_.reset();
    return read;
  });
}

NodeId RemoteCluster::next_node() {
  std::vector<NodeId> nodes;
  for (const auto& [id, node] : map_.nodes())
    if (id != first_ && node.state != shard::NodeState::kRemoved) nodes.push_back(id);
  nodes.push_back(first_);
  return nodes[reconnections_++ % nodes.size()];
}

Result<Connection> RemoteCluster::connect(NodeId node) {
  if (node == first_) return connect_to_first();
  const Result<env::Address> address = env::parse_address(map_.node(node)->client_address);
  if (!address)
    return fail(ErrorCode::kUnavailable, fmt::format("node {} has lost its address to a new node", node.value));
  return Connection::open(dialer_, *address);
}

Result<Reply> RemoteCluster::execute(const client::Commands& commands, std::vector<int64_t>* numbers) {
  Reply last;
  client::Cause cause{};  // The cause of the last attempt's error reply.
  const auto send = [&]() -> Result<void> {
    cause = client::Cause::kOther;
    if (!connection_) TRY(renew_map());  // also proves that the node belongs to this cluster
    Connection connection = *std::exchange(connection_, std::nullopt);
    TRY(connection.send(commands));
    if (numbers != nullptr) numbers->clear();
    for (size_t replies = 0; replies < commands.count; ++replies) {
      last = TRY(connection.receive_any());
      if (client::is_error(last)) {
        cause = client::cause_of(last.text);
        return connection.refusal(last.text);
      }
      if (numbers != nullptr && last.kind == Reply::Kind::kInteger) numbers->push_back(last.integer);
    }
    connection_ = std::move(connection);
    return {};
  };
  Instant full_since = kNever;
  TRY(retry([&]() -> Result<void> {
    Result<void> sent = send();
    if (sent || cause != client::Cause::kDataTooLarge) return sent;
    full_since = std::min(full_since, dialer_.clock.now());
    if (dialer_.clock.now() >= full_since + kStaleDataSize) sent.error().code = ErrorCode::kRefused;
    return sent;
  }));
  return last;
}

Result<void> RemoteCluster::provide_databases(size_t databases) {
  if (databases <= map_.settings().databases) return {};
  TRY(refresh_map());
  if (databases <= map_.settings().databases) return {};
  return tell({"CONFIG", "SET", "databases", std::to_string(databases)});
}

Result<Reply> RemoteCluster::call(std::initializer_list<std::string_view> words) {
  return execute(client::Commands().add(words));
}

Result<void> RemoteCluster::tell(std::initializer_list<std::string_view> words) {
  TRY(call(words));
  return {};
}

}  // namespace mneme::backup
