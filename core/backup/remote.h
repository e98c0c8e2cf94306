// The cluster as backup and restore reach it: connections to the client ports of its nodes, and retries.
//
// client::Client does not serve here, because a backup needs a connection of its own to a chosen replica, and a restore
// needs SELECT. All functions that return a Result suspend. Their errors name the node:
//   kUnavailable  no connection, no reply in time, or a reply such as CLUSTERDOWN; a retry may succeed
//   kRefused      any other error reply, or a reply of the wrong form
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/protocol/reply_reader.h"
#include "core/shard/map.h"

namespace mneme::backup {

struct Access {
  env::Address node;  // any node of the cluster
  // Connects and logs in; empty: Env::network connects.
  std::function<Result<std::unique_ptr<env::Stream>>(const env::Address&)> connect;
  Duration reply_timeout = 10s;                // longer than node::Config::request_timeout
  Duration retry_timeout = 60s;                // a step that fails is repeated for so long
  std::function<void(const Error&)> on_retry;  // may be empty
};

std::vector<std::string> texts_of(protocol::Reply array);

// After an error, destroy the connection.
class NodeConnection {
 public:
  static Result<NodeConnection> open(Env& env, const Access& access, const env::Address& address);

  Result<void> send(std::string_view commands);
  Result<protocol::Reply> receive();
  Result<protocol::Reply> call(std::initializer_list<std::string_view> words);
  std::unexpected<Error> wrong_reply() const;

 private:
  NodeConnection(Env& env, const env::Address& address, Duration timeout)
      : env_(&env), name_(env::to_string(address)), timeout_(timeout) {}
  template <class Fn>
  auto in_time(Fn fn) -> decltype(fn());
  Result<std::string_view> receive_bytes();

  Env* env_;
  std::string name_;
  Duration timeout_;
  std::unique_ptr<env::Stream> stream_;
  std::string buffer_;
  size_t consumed_ = 0;  // of buffer_
};

class RemoteCluster {
 public:
  RemoteCluster(Env& env, const Access& access) : env_(env), access_(access) {}

  // Call first. Fails at once if Access::node takes no connection.
  Result<void> open();
  const shard::Map& map() const { return map_; }
  Result<void> renew_map();
  Result<NodeConnection> connect(NodeId node);

  // Sends `count` commands through any node, and returns the last reply. After kUnavailable it sends all of them again,
  // through the next node, so they must be harmless if they are repeated.
  Result<protocol::Reply> execute(std::string_view commands, size_t count = 1);
  Result<protocol::Reply> call(std::initializer_list<std::string_view> words);

  // Calls `step` until it has another result than kUnavailable, or its first failure is Access::retry_timeout ago.
  Result<void> retry(const std::function<Result<void>()>& step);

 private:
  NodeId next_node();
  Result<void> read_map(NodeConnection& connection);

  Env& env_;
  const Access& access_;
  shard::Map map_;
  NodeId first_;  // the node at Access::node, which may advertise an address that does not reach it from here
  std::optional<NodeConnection> connection_;
  size_t reconnections_ = 0;
};

}  // namespace mneme::backup
