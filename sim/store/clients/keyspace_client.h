// A simulated client of the store that uses the commands over several slots and over all shards, and checks their
// replies itself (property "keyspace").
//
// The client has keys of its own. It creates each key once, three at a time with MSET, and deletes some with DEL. So it
// knows which keys exist, except for those whose write had an unknown outcome. MGET, EXISTS, RANGE, KEYS, SCAN and
// DBSIZE must agree with that, also while shards split and move. These keys are never written again, so a loss is not
// hidden by the next write. The operations are not in the run's ClientHistory.
//
// The client scans as applications do: it keeps the cursor in a double, as node-redis does, and sends the calls of
// every other scan to the nodes in turn, as a pool or a load balancer does.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "core/client/client.h"
#include "sim/store/clients/call_log.h"
#include "sim/store/clients/client_process.h"
#include "sim/store/plan/plan.h"

namespace mneme::sim {

class World;

class KvKeyspaceClient final : public KvClientProcess {
 public:
  // `number`: of the client, from 1. `options` returns those of the client library for a new process.
  // `report_violation` gets a sentence about each wrong reply. `world` and `plan` must outlive the client.
  KvKeyspaceClient(World& world, const PlannedClient& plan, uint32_t number, std::function<client::Options()> options,
                   std::function<void(std::string)> report_violation);

  // Turns each planned GET into one of the reads, each DEL and CAS into a DEL, and all others into an MSET.
  Result<void> run(Env& env) override;
  bool finished() const override { return next_ == plan_.operations.size(); }

 private:
  enum class Exists : uint8_t { kNo, kYes, kUnknown };
  using Words = std::vector<std::string>;

  std::optional<protocol::Reply> ask(client::Client& client, const Words& command);  // nothing: an error, or no reply
  void create(client::Client& client, uint32_t nth);
  void remove(client::Client& client);
  void write(client::Client& client, const Words& command, const Words& keys, Exists after);
  void get(client::Client& client);
  void count(client::Client& client, bool all);
  void list(client::Client& client, bool with_values);
  void scan(client::Client& client);
  void scan_nodes_in_turn(Env& env, client::Client& client);
  std::optional<protocol::Reply> ask_next_node(Env& env, const Words& command);  // nothing: an error, or no reply
  std::optional<std::string> cursor_of(const protocol::Reply& page);             // nothing: the page is wrong
  void check_listed(std::string_view command, std::set<std::string> listed);
  void wrong(std::string_view command, const std::string& how);
  Words with_all_keys(std::string command) const;

  World& world_;
  CallLog log_{world_};
  const PlannedClient& plan_;
  const std::string prefix_;  // of its keys; a key's value is the key itself
  std::function<client::Options()> options_;
  std::function<void(std::string)> report_violation_;
  size_t next_ = 0;  // index in plan_.operations
  size_t turn_ = 0;  // counts the calls of ask_next_node()
  std::map<std::string, Exists> keys_;
};

}  // namespace mneme::sim
