#include "sim/store/drills/lone_node.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/node/node.h"
#include "core/protocol/request.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

// Returns a reply for each command, as KeyModel::text_of() has it.
Result<std::vector<std::string>> replies_to(LoneNode::Connection& connection, const KeyCommands& commands,
                                            bool is_transaction) {
  std::string bytes;
  std::vector<size_t> places;  // of the commands, among which are SELECTs
  size_t sent = 0;
  for (std::optional<uint64_t> selected; const auto& [database, words] : commands) {
    if (std::exchange(selected, database) != database) {
      protocol::put_command(bytes, {"SELECT", fmt::to_string(database)});
      ++sent;
    }
    protocol::put_command(bytes, std::vector<std::string_view>(words.begin(), words.end()));
    places.push_back(sent++);
  }
  TRY(connection.send(is_transaction ? "MULTI\r\n" + bytes + "EXEC\r\n" : bytes));
  std::vector<protocol::Reply> replies(is_transaction ? sent + 1 : sent);
  for (protocol::Reply& reply : replies) reply = TRY(connection.receive());
  if (is_transaction) replies = TRY(connection.receive()).elements;
  if (replies.size() != sent) return connection.wrong_reply();
  std::vector<std::string> texts(places.size());
  for (size_t nth = 0; nth < places.size(); ++nth) texts[nth] = KeyModel::text_of(replies[places[nth]]);
  return texts;
}

std::string words_of_command(const KeyCommand& command) {
  return fmt::format("{:.12} in database {}", fmt::join(command.words, " "), command.database);
}

std::string wrong_reply_to(const KeyCommand& command, std::string_view reply, std::string_view expected) {
  return fmt::format("{} got '{:.200}' instead of '{:.200}'", words_of_command(command), reply, expected);
}

}  // namespace

LoneNode::LoneNode(ToolMachine& machine) : machine_(machine), tuning_(machine.tuning()) {
  tuning_.waiting_reads = kRealTuning.waiting_reads;  // a lower value would refuse reads
  tuning_.cache_bytes = size_t{64} << machine.draw(0, 8);
  tuning_.packed_fields = machine.draw(1, 4);
  tuning_.swept_keys = machine.draw(1, 4);
  tuning_.least_collection_bytes = limits::kKiB;
  config_.listen = {machine.name(), 7000};
  config_.password = kPassword;
  config_.request_timeout = config_.client_silence = 60s;  // nothing here is judged by time
  config_.segment_bytes = 16 * limits::kKiB;
  config_.checkpoint_log_bytes = limits::kKiB << machine.draw(0, 2);
}

backup::Access LoneNode::access(Env& env, const std::string& user) const {
  auto log_in = [&env, user](const env::Address& address) -> Result<std::unique_ptr<env::Stream>> {
    auto stream = TRY(env.network.connect(address));
    TRY(stream->write(as_bytes(fmt::format("AUTH {} {}\r\n", user, kPassword))));
    std::string reply;
    while (!reply.ends_with('\n') && TRY(env::read_more(*stream, reply)) > 0) continue;
    if (reply != "+OK\r\n") return fail(ErrorCode::kUnavailable, "AUTH got " + reply);
    return stream;
  };
  return {.node = config_.listen, .connect = log_in, .reply_timeout = config_.request_timeout};
}

Result<void> LoneNode::run(const Client& client, uint64_t kinds) {
  auto program = [&](Env& own) {
    GuardedDisk directory(own, nullptr, kDirectory);
    Env node_env = directory.env(tuning_);
    Env env = with_tuning(own, tuning_);
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope.spawn_daemon("lone node", [&] { return node::run_node(node_env, config_); });
      const backup::Access login = access(env);
      std::optional<Connection> connection;
      TRY(backup::RemoteCluster(env, login).retry([&]() -> Result<void> {
        connection = TRY(Connection::open(env, login, login.node));
        return compare(*connection);
      }));
      return client(env, *connection);
    });
  };
  return machine_.run(program, kinds);
}

Result<void> LoneNode::transact(Connection& connection, const KeyCommands& commands) {
  states_.push_back(KeyModel(keys()));
  std::vector<std::string> expected;
  for (const KeyCommand& command : commands) {
    if (machine_.is_traced()) machine_.tell(words_of_command(command));
    expected.push_back(states_.back().execute(command));
  }
  const std::vector<std::string> replies = TRY(replies_to(connection, commands, true));
  acknowledged_ = states_.size() - 1;
  for (size_t nth = 0; nth < commands.size(); ++nth)
    if (replies[nth] != expected[nth])
      return machine_.violation("in a transaction, " + wrong_reply_to(commands[nth], replies[nth], expected[nth]));
  return {};
}

Result<void> LoneNode::read(Connection& connection, const KeyCommand& command) {
  const size_t oldest = acknowledged_;
  const std::string reply = TRY(replies_to(connection, {command}, false)).front();
  for (size_t place = oldest; place < states_.size(); ++place)
    if (states_[place].read(command) == reply) return {};
  return machine_.violation(wrong_reply_to(command, reply, states_[oldest].read(command)));
}

// The last transaction may or may not have been executed, unless it has its reply.
Result<void> LoneNode::compare(Connection& connection) {
  std::string difference;
  for (; states_.size() > acknowledged_; states_.pop_back()) {
    const KeyCommands reads = keys().reads_of_all();
    const std::vector<std::string> replies = TRY(replies_to(connection, reads, false));
    const auto [command, reply] = std::ranges::mismatch(reads, replies, {}, std::bind_front(&KeyModel::read, &keys()));
    if (command == reads.end()) {
      acknowledged_ = states_.size() - 1;
      return {};
    }
    difference = wrong_reply_to(*command, *reply, keys().read(*command));
  }
  return machine_.violation("after a restart or restore, " + difference);
}

Result<void> LoneNode::expect(Connection& connection, const KeyModel& expected) {
  states_ = {expected};
  acknowledged_ = 0;
  return compare(connection);
}

}  // namespace mneme::sim
