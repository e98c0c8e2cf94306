// Sends operator commands (MNEME.*, see core/service/admin/operator.cc) to a running cluster, for `mneme cluster`.
//
//   Asker asker(scheduler, loop, "127.0.0.1:7001", 2s);
//   const Survey all = TRY(survey(asker));                         // the state of all nodes
//   const auto reply = TRY(asker.change({"MNEME.SPLIT", "3"}));    // the number of the operation
#pragma once

#include <fmt/format.h>

#include <chrono>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "cmd/store/connect.h"
#include "core/fiber/fiber.h"
#include "core/protocol/reply_reader.h"
#include "net/event_loop.h"

namespace mneme::cmd {

using Json = nlohmann::ordered_json;

class Asker {
 public:
  // `node`: HOST:PORT of any node; it gets all commands. `timeout`: for each of them; change() waits at least 15 s.
  Asker(fiber::Scheduler& scheduler, net::EventLoop& loop, std::string node, Duration timeout)
      : scheduler_(scheduler), loop_(loop), network_(loop), node_(std::move(node)), timeout_(timeout) {}

  // Sends a command that changes nothing, on a new connection, and returns the reply. Suspends. An error reply becomes
  // an Error whose code depends on its first word:
  //   kInvalid      ERR
  //   kRefused      REFUSED, NOAUTH
  //   kBusy         REFUSED, because of an operation that ends by itself
  //   kUnavailable  CLUSTERDOWN, LOADING
  //   kTimeout      UNCERTAIN
  // Other errors are those of connect() and of the stream.
  Result<protocol::Reply> ask(const std::vector<std::string>& command);
  // The same for a command that changes something. kTimeout: the outcome is unknown; sending it again is harmless.
  Result<protocol::Reply> change(const std::vector<std::string>& command);
  // The replies to MNEME.STATUS from the node at `address`, and to MNEME.MAP (core/service/admin/status.h).
  // kUnsupported: not a Mneme node, or an incompatible version.
  Result<Json> status(const std::string& address);
  Result<Json> map();
  // True if something at `address` takes a TCP connection. The kernel does so for a process that hangs.
  bool is_listening(const std::string& address);
  // MNEME.CENSUS (core/service/monitoring/census.h); an empty object if the node does not answer it, as older releases
  // do.
  Json census();
  // MNEME.MAP from the leader of the shard map. In a large cluster only that node is connected to all others, so only
  // its map shows which nodes are alive.
  Result<Json> leaders_map();
  // Sends a command whose reply is a list of sentences.
  Result<std::vector<std::string>> sentences(const std::vector<std::string>& command);

  const std::string& node() const { return node_; }
  void sleep(Duration duration) { loop_.sleep_for(scheduler_, duration); }
  Instant now() const { return loop_.now(); }

 private:
  Result<protocol::Reply> ask(const std::string& address, const std::vector<std::string>& command, Duration timeout);
  Result<Json> map_of(const std::string& address);

  fiber::Scheduler& scheduler_;
  net::EventLoop& loop_;
  ToolNetwork network_;
  std::string node_;
  Duration timeout_;
};

// The state of a cluster: the shard map of the asked node, and the status of every node.
struct Survey {
  Json asked;  // status of the asked node
  Json map;    // its MNEME.MAP; null while that node is not ready
  // The status by node id, without removed nodes. If there was no answer: "error", and "hung" if the node still
  // listens.
  std::map<uint64_t, Json> nodes;
  std::map<uint64_t, std::map<uint64_t, Json>> groups;  // status of each replica, by group and node
  std::vector<std::string> plan;                        // MNEME.PLAN; empty while the node is not ready
  std::map<uint64_t, std::string> unreachable;          // why, of nodes whose status has come through the asked node

  void add(uint64_t node, Json status);  // to `nodes` and `groups`
  // The status of the group's leader; null if there is none. If several replicas say that they lead, the one with the
  // latest term.
  const Json* leader_of(uint64_t group) const;
  bool is_served() const;  // true if the asked node is ready, and every shard has a leader
  // The number of committed log entries that the node's replica of the group has not applied; 0 if unknown.
  uint64_t behind(uint64_t node, uint64_t group) const;
  // The status of the node's replica of the group; null if there is none.
  const Json* group_on(uint64_t node, uint64_t group) const;
};

// Asks all nodes, one after the other, and then the asker's node about those that have not answered. Fails only if that
// node does not answer. Suspends.
Result<Survey> survey(Asker& asker);
// The same, but asks again for half a second while a shard has no leader. During a transfer, a single survey may reach
// the new leader before its election and the old one after it.
Result<Survey> settled_survey(Asker& asker);

bool is_above_max_data(const Survey& all);  // so that a node refuses writes
// The problems that an operator should look into, one sentence each.
std::vector<std::string> troubles(const Survey& all);

// The output of `mneme cluster status`. Without `every_shard`, a list of more than 40 shards has only those that lag,
// change or have no leader.
void print(const Survey& all, bool every_shard);
Json to_json(const Survey& all);

}  // namespace mneme::cmd
