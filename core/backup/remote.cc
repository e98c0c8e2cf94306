#include "core/backup/remote.h"

#include <fmt/format.h>

#include "core/base/printable.h"
#include "core/client/outcome.h"
#include "core/fiber/scope.h"
#include "core/protocol/request.h"

namespace mneme::backup {

using protocol::Reply;

namespace {

constexpr Duration kRetryPause = 100ms;

std::string_view remedy_for(std::string_view error) {
  if (error.starts_with("NOAUTH")) return "; give --password, or set MNEME_PASSWORD";
  if (error.starts_with("NOPERM")) return "; a backup needs +mneme.backup +acl|list %R~*, and a restore +@all ~*";
  if (error.starts_with("ERR unknown command")) return "; it is no node of Mneme, or needs an upgrade";
  return {};
}

}  // namespace

std::vector<std::string> texts_of(Reply array) {
  std::vector<std::string> texts;
  texts.reserve(array.elements.size());
  for (Reply& element : array.elements) texts.push_back(std::move(element.text));
  return texts;
}

template <class Fn>
auto NodeConnection::in_time(Fn fn) -> decltype(fn()) {
  auto result = fiber::with_deadline(env_->scheduler, env_->clock.timers(), env_->clock.now() + timeout_, fn);
  if (result) return result;
  const Error& error = result.error();
  if (error.code == ErrorCode::kTimeout) return fail(ErrorCode::kUnavailable, name_ + " does not answer");
  return fail(ErrorCode::kUnavailable, error.message.contains(name_) ? error.message : name_ + ": " + error.message);
}

Result<NodeConnection> NodeConnection::open(Env& env, const Access& access, const env::Address& address) {
  NodeConnection connection(env, address, access.reply_timeout);
  connection.stream_ =
      TRY(connection.in_time([&] { return access.connect ? access.connect(address) : env.network.connect(address); }));
  return connection;
}

Result<void> NodeConnection::send(std::string_view commands) {
  // In pieces, so that the timeout is for silence and not for a slow network.
  for (size_t at = 0; at < commands.size(); at += limits::kReadChunkBytes)
    TRY(in_time([&] { return stream_->write(as_bytes(commands.substr(at, limits::kReadChunkBytes))); }));
  return {};
}

Result<std::string_view> NodeConnection::receive_bytes() {
  for (protocol::ReplyParser parser;;) {
    const std::string_view rest = std::string_view(buffer_).substr(consumed_);
    const auto step = parser.next(rest);
    if (step.progress == protocol::Progress::kError) return wrong_reply();
    if (step.progress == protocol::Progress::kDone) {
      consumed_ += step.length;
      return rest.substr(0, step.length);
    }
    buffer_.erase(0, std::exchange(consumed_, 0));
    if (TRY(in_time([&] { return env::read_more(*stream_, buffer_, step.need); })) == 0)
      return fail(ErrorCode::kUnavailable, name_ + " has closed the connection");
  }
}

Result<Reply> NodeConnection::receive() {
  const std::string_view bytes = TRY(receive_bytes());
  Result<Reply> reply = protocol::parse_reply(bytes);
  if (!reply) return wrong_reply();
  if (reply->kind != Reply::Kind::kError) return reply;
  const bool is_final = client::judge(bytes) == client::Verdict::kDone || reply->text.starts_with("NOPERM");
  return fail(is_final ? ErrorCode::kRefused : ErrorCode::kUnavailable,
              fmt::format("{} answers \"{}\"{}", name_, printable(reply->text, limits::kMaxReasonBytes),
                          remedy_for(reply->text)));
}

Result<Reply> NodeConnection::call(std::initializer_list<std::string_view> words) {
  std::string command;
  protocol::put_command(command, words);
  TRY(send(command));
  return receive();
}

std::unexpected<Error> NodeConnection::wrong_reply() const {
  return fail(ErrorCode::kRefused, name_ + " does not answer like a node of this release of Mneme");
}

Result<void> RemoteCluster::open() {
  auto connection = NodeConnection::open(env_, access_, access_.node);
  if (!connection)
    return fail(ErrorCode::kUnavailable,
                connection.error().message + "; check --node, and the options for login and TLS");
  connection_ = std::move(*connection);
  return retry([this] { return renew_map(); });
}

Result<void> RemoteCluster::read_map(NodeConnection& connection) {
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
  std::optional<NodeConnection> connection = std::exchange(connection_, std::nullopt);
  if (map_.cluster())
    connection = TRY(connect(next_node()));
  else if (!connection)
    connection = TRY(NodeConnection::open(env_, access_, access_.node));
  TRY(read_map(*connection));
  connection_ = std::move(connection);
  return {};
}

NodeId RemoteCluster::next_node() {
  std::vector<NodeId> nodes;
  for (const auto& [id, node] : map_.nodes())
    if (id != first_ && node.state != shard::NodeState::kRemoved) nodes.push_back(id);
  nodes.push_back(first_);
  return nodes[reconnections_++ % nodes.size()];
}

Result<NodeConnection> RemoteCluster::connect(NodeId node) {
  if (node == first_) return NodeConnection::open(env_, access_, access_.node);
  const Result<env::Address> address = env::parse_address(map_.node(node)->client_address);
  if (!address)
    return fail(ErrorCode::kUnavailable, fmt::format("node {} has lost its address to a new node", node.value));
  return NodeConnection::open(env_, access_, *address);
}

Result<Reply> RemoteCluster::execute(std::string_view commands, size_t count) {
  Reply last;
  TRY(retry([&]() -> Result<void> {
    if (!connection_) TRY(renew_map());  // also proves that the node belongs to this cluster
    NodeConnection connection = *std::exchange(connection_, std::nullopt);
    TRY(connection.send(commands));
    for (size_t replies = 0; replies < count; ++replies) last = TRY(connection.receive());
    connection_ = std::move(connection);
    return {};
  }));
  return last;
}

Result<Reply> RemoteCluster::call(std::initializer_list<std::string_view> words) {
  std::string command;
  protocol::put_command(command, words);
  return execute(command);
}

Result<void> RemoteCluster::retry(const std::function<Result<void>()>& step) {
  for (Instant deadline = kNever;; env_.clock.sleep_for(env_.scheduler, kRetryPause)) {
    Result<void> result = step();
    if (result || result.error().code != ErrorCode::kUnavailable || env_.clock.now() >= deadline) return result;
    deadline = std::min(deadline, env_.clock.now() + access_.retry_timeout);
    if (access_.on_retry) access_.on_retry(result.error());
  }
}

}  // namespace mneme::backup
