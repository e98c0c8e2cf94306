// A cluster of one node with a tiny cache, which runs in one process with its clients. Their replies are judged by a
// KeyModel. All functions that return a Result suspend; a wrong reply is a ToolMachine::violation().
#pragma once

#include "core/backup/remote.h"
#include "core/cluster/config.h"
#include "sim/store/drills/key_model.h"

namespace mneme::sim {

class LoneNode {
 public:
  static constexpr char kDirectory[] = "node";  // must exist on the machine's disk
  static constexpr char kPassword[] = "drill";  // of all users
  using Connection = backup::NodeConnection;
  using Client = std::function<Result<void>(Env&, Connection&)>;

  explicit LoneNode(ToolMachine& machine);

  // Starts the node, compares its keys with the model, and runs the client. `kinds` and the result are those of
  // ToolMachine::run().
  Result<void> run(const Client& client, uint64_t kinds = 0);

  // The rest is for that client.

  backup::Access access(Env& env, const std::string& user = "default") const;
  // Executes a transaction; only one at a time.
  Result<void> transact(Connection& connection, const KeyCommands& commands);
  // The reply must be that of a state between the call and its return.
  Result<void> read(Connection& connection, const KeyCommand& command);
  const KeyModel& keys() const { return states_.back(); }
  // Compares all keys with `expected`, and goes on from there.
  Result<void> expect(Connection& connection, const KeyModel& expected);

 private:
  Result<void> compare(Connection& connection);

  ToolMachine& machine_;
  Tuning tuning_;
  node::Config config_;
  std::vector<KeyModel> states_{1};  // after each transaction that was sent
  size_t acknowledged_ = 0;          // the place of the last one with a reply
};

}  // namespace mneme::sim
