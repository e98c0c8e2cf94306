// The cluster as backup and restore reach it: its shard map, and the choice of a node for each attempt.
//
// All functions that return a Result suspend. Their errors are those of a strict client::Connection.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/client/connection.h"
#include "core/client/retry.h"
#include "core/env/env.h"
#include "core/shard/map.h"

namespace mneme::backup {

struct Access {
  env::Address node;                // any node of the cluster
  client::Dialer::Connect connect;  // connects and logs in; empty: Env::network connects
  Duration reply_timeout = 10s;     // longer than node::Config::request_timeout
  client::RetryPolicy retry;
};

std::vector<std::string> texts_of(protocol::Reply array);

class RemoteCluster {
 public:
  RemoteCluster(Env& env, const Access& access);
  RemoteCluster(const RemoteCluster&) = delete;  // its connections refer to dialer_

  // Call first. Fails at once if Access::node takes no connection.
  Result<void> open();
  const shard::Map& map() const { return map_; }
  Result<void> renew_map();    // Reads the map from the next node.
  Result<void> refresh_map();  // Reads the map from the node that has answered last.
  Result<client::Connection> connect(NodeId node);
  Result<client::Connection> connect_to_first() { return client::Connection::open(dialer_, access_.node); }

  // Sends the commands through any node, and returns the last reply. After kUnavailable it sends all of them again,
  // through the next node, so they must be harmless if they are repeated. `numbers` gets all integer replies.
  Result<protocol::Reply> execute(const client::Commands& commands, std::vector<int64_t>* numbers = nullptr);
  Result<protocol::Reply> call(std::initializer_list<std::string_view> words);
  Result<void> tell(std::initializer_list<std::string_view> words);  // Like call(), but drops the reply.

  Result<void> provide_databases(size_t databases);  // raises their number if it is lower
  Result<void> retry(const std::function<Result<void>()>& step) { return client::retry(dialer_, access_.retry, step); }

 private:
  NodeId next_node();
  Result<void> read_map(client::Connection& connection);

  const Access& access_;
  client::Dialer dialer_;
  shard::Map map_;
  NodeId first_;  // the node at Access::node, which may advertise an address that does not reach it from here
  std::optional<client::Connection> connection_;
  size_t reconnections_ = 0;
};

}  // namespace mneme::backup
