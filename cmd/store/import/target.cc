#include "cmd/store/import/target.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/client/outcome.h"
#include "core/client/retry.h"
#include "core/fiber/scope.h"
#include "core/kv/state/session.h"

namespace mneme::cmd::importing {

using protocol::Reply;

namespace {

// Also looks into the reply to EXEC. Returns null if there is no error.
const Reply* first_error_in(std::span<const Reply> replies) {
  for (const Reply& reply : replies)
    if (const Reply* error = is_error(reply) ? &reply : first_error_in(reply.elements)) return error;
  return nullptr;
}

bool concerns_one_value(std::string_view error) { return client::cause_of(error) == client::Cause::kValueTooLarge; }

}  // namespace

Result<void> Target::open() {
  const env::Address first = nodes_.front();
  std::optional<Connection>& node = workers_[0].connection;
  node = TRY(Connection::open(dialer_, first));
  InfoFields info = TRY(info_of(*node));
  if (!info.contains("mneme_version")) return fail(ErrorCode::kRefused, env::to_string(first) + " is no node of Mneme");
  TRY(read_map());
  cluster_id_ = TRY(info_of(*node))["cluster_id"];  // the node has joined its cluster by now
  for (const auto& [id, member] : map_.nodes())
    if (const auto address = env::parse_address(member.client_address);
        address && *address != first && member.state != shard::NodeState::kRemoved && !cluster_id_.empty())
      nodes_.push_back(*address);
  return open_session();
}

Result<void> Target::read_map() {
  const Reply reply = TRY(call(0, {"MNEME.BACKUP", "MAP"}));
  map_ = TRY(shard::Map::decode(reply.elements.size() == 2 ? reply.elements[1].text : ""));
  *databases_ = std::max(*databases_, map_.settings().databases);
  return {};
}

Target Target::sibling() const {
  Target other(dialer_, nodes_.front(), retry_timeout_);
  other.import_ = import_;
  other.databases_ = databases_;
  return other;
}

Result<bool> Target::join_open_import() {
  *import_ = TRY(call(0, {"MNEME.IMPORT", "STATE"})).integer;
  return *import_ != 0;
}

Result<void> Target::begin_import() {
  *import_ = TRY(call(0, {"MNEME.IMPORT", "BEGIN", std::to_string(*import_)})).integer;
  return {};
}

Result<void> Target::end_import() {
  if (*import_ != 0) TRY(call(0, {"MNEME.IMPORT", "END", std::to_string(*import_)}));
  *import_ = 0;
  return {};
}

// A shard forgets a session that it has not seen for an hour, so a long import needs several.
Result<void> Target::open_session() {
  session_ = std::to_string(TRY(call(0, {"SESSION", "OPEN"})).integer);
  session_end_ = dialer_.clock.now() + std::chrono::milliseconds(kv::kSessionIdleMs / 4);
  answered_ = 0;
  for (Worker& worker : workers_) worker.connection.reset();  // new connections join the session
  return {};
}

Result<std::vector<Reply>> Target::exchange(uint32_t database, const Commands& commands, Spools* spools) {
  std::vector<Reply> replies;
  TRY(with_node(database, [&](Connection& node) -> Result<void> {
    replies = TRY(spools != nullptr ? exchange_spooled(node, commands, *spools) : node.exchange(commands));
    return node.check_available(replies);
  }));
  return replies;
}

// In a script, because with --keyspace led a plain SCAN covers only some shards.
Result<void> Target::scan(uint32_t database, const std::function<Result<void>(std::span<const Reply>)>& take) {
  std::string cursor = "0";
  do {
    const Reply reply = TRY(call(database, {"EVAL", "return redis.call('scan', ARGV[1], 'count', 4096)", "0", cursor}));
    if (reply.elements.size() != 2) return fail(ErrorCode::kRefused, "the cluster's reply to SCAN has a wrong form");
    cursor = reply.elements[0].text;
    TRY(take(reply.elements[1].elements));
  } while (cursor != "0");
  return {};
}

// Avoids DBSIZE, which with --keyspace led covers only some shards.
Result<bool> Target::has_keys(uint32_t database) {
  bool has_any = TRY(call(database, {"RANDOMKEY"})).kind != Reply::Kind::kNull;
  if (has_any || *import_ == 0) return has_any;
  // During an import, only a script sees the keys whose held time is over.
  TRY(scan(database, [&](std::span<const Reply> names) -> Result<void> {
    has_any = has_any || !names.empty();
    return {};
  }));
  return has_any;
}

Result<std::vector<std::string>> Target::execute(uint32_t database, size_t units, const PutUnit& put) {
  CHECK(units <= kMaxUnits);
  if (dialer_.clock.now() >= session_end_) TRY(open_session());
  std::vector<std::string> results(units);
  const size_t per_worker = (units + kWorkers - 1) / kWorkers;
  const Result<void> done = fiber::with_scope(dialer_.scheduler, [&](fiber::Scope& scope) {
    for (size_t first = 0; first < units; first += per_worker) {
      scope.spawn("lane", [&, first] {
        const auto part = std::span(results).subspan(first, std::min(per_worker, units - first));
        return retry(workers_[first / per_worker], database,
                     [&](Connection& node) { return attempt(node, first, part, put); });
      });
    }
  });
  answered_ += units;  // also after a refusal, which the session would repeat for the same number
  if (!done) return std::unexpected(done.error());
  return results;
}

Result<void> Target::erase(uint32_t database, std::span<const std::string_view> keys) {
  while (!keys.empty()) {
    const size_t units = std::min(keys.size(), kMaxUnits);
    TRY(execute(database, units, [&](size_t unit, Commands& out) { out.add({"DEL", keys[unit]}); }));
    keys = keys.subspan(units);
  }
  return {};
}

Result<Reply> Target::call(uint32_t database, std::initializer_list<std::string_view> words) {
  Reply reply;
  TRY(retry(workers_[0], database, [&](Connection& node) -> Result<void> {
    reply = TRY(node.call(words));
    return {};
  }));
  return reply;
}

Result<void> Target::attempt(Connection& node, size_t first_unit, std::span<std::string> results,
                             const PutUnit& put) const {
  Commands commands;
  std::vector<size_t> bounds{0};
  for (size_t unit = first_unit; unit < first_unit + results.size(); ++unit) {
    commands.add({"SESSION", "SEQ", std::to_string(answered_ + 1 + unit), "ACK", std::to_string(answered_)});
    put(unit, commands);
    bounds.push_back(commands.count);
  }
  const std::vector<Reply> replies = TRY(node.exchange(commands));
  for (size_t i = 0; i < results.size(); ++i) {
    const Reply* error = first_error_in(std::span(replies).first(bounds[i + 1]).subspan(bounds[i]));
    if (error != nullptr && !concerns_one_value(error->text)) return node.refusal(error->text);
    results[i] = error != nullptr ? error->text.substr(error->text.find(' ') + 1) : "";
  }
  return {};
}

Result<void> Target::retry(Worker& worker, uint32_t database,
                           const std::function<Result<void>(Connection&)>& step) const {
  const auto try_next_node = [&](const Error&) {
    worker.connection.reset();
    worker.node = (worker.node + 1) % nodes_.size();
  };
  return client::retry(dialer_, {retry_timeout_, try_next_node}, [&]() -> Result<void> {
    TRY(prepare(worker, database));
    return step(*worker.connection);
  });
}

Result<void> Target::prepare(Worker& worker, uint32_t database) const {
  if (!worker.connection) {
    worker.connection = TRY(Connection::open(dialer_, nodes_[worker.node]));
    worker.database = 0;
    worker.import = 0;
    // From here, as through a tunnel, an advertised address may lead elsewhere.
    if (!cluster_id_.empty() && TRY(info_of(*worker.connection))["cluster_id"] != cluster_id_)
      return fail(ErrorCode::kUnavailable, env::to_string(nodes_[worker.node]) + " is no node of this cluster");
    TRY(worker.connection->give_up_order());
    if (!session_.empty()) TRY(worker.connection->call({"SESSION", "RESUME", session_}));
  }
  if (const int64_t import = *import_; import != worker.import) {
    TRY(worker.connection->call({"MNEME.IMPORT", "JOIN", std::to_string(import)}));
    worker.import = import;
  }
  // A node may learn of more databases a moment later than another. It answers CONFIG SET only when it knows of them.
  if (database != worker.database && database >= map_.settings().databases) {
    TRY(worker.connection->send(Commands().add({"CONFIG", "SET", "databases", std::to_string(database + 1)})));
    TRY(worker.connection->receive_any());  // an error if the number is higher by now
    *databases_ = std::max(*databases_, database + 1);
  }
  if (database != worker.database) TRY(worker.connection->call({"SELECT", std::to_string(database)}));
  worker.database = database;
  return {};
}

}  // namespace mneme::cmd::importing
