// The parts of the generated workload. A seed draws which of them its clients run side by side (plan/plan.cc).
//
// The main part is own_keys.cc, where a model predicts every reply; a new feature belongs there. In the other parts,
// clients compete for shared keys, as in a work queue, and invariants judge their replies.
//
// A run has one object for each workload, which all its clients share and which outlives their processes:
//
//   act(), attend()   during the faults, one call for each planned operation
//   release()         when faults and plans have ended, while blocked clients still wait
//   audit()           when all clients have ended and the cluster has settled
//
// All four suspend, and return the errors of caller.h; kCorrupt is a violation of property(). The audit repeats the
// last two until they succeed. A process may be killed in any call, so a workload notes a write before it sends the
// write.
#pragma once

#include <map>
#include <memory>
#include <span>

#include "sim/store/clients/history_recorder.h"
#include "sim/store/clients/workloads/caller.h"
#include "sim/store/clients/workloads/job_ledger.h"
#include "sim/store/cluster/nodes.h"
#include "sim/store/plan/options.h"

namespace mneme::sim {

// One operation of a client or of the auditor.
struct ClientStep {
  // A number below `count`. Follows from the planned operation alone, so it stays the same while a case shrinks.
  uint64_t draw(uint64_t count);
  // "c3.17", unique in the run.
  std::string name() const;
  // These suspend.
  Result<Caller> connect(uint32_t machine) const;
  Result<Caller> connect_to_one_of(std::span<const uint32_t> machines) {
    return connect(machines[draw(machines.size())]);
  }
  uint32_t any_machine() const;  // may change when a node joins or leaves
  Result<Caller> connect_anywhere() const { return connect(any_machine()); }
  // For a workload that may run in any database. All its connections in one run get the same database.
  Result<void> select_database_of(std::string_view workload, Caller& caller) const;
  client::Answer call_library(const Words& command) const;  // only in act(), and if Workload::uses_library()

  Env& env;
  World& world;
  const KvNodes& nodes;
  Duration timeout;  // for a reply
  uint32_t client;   // from 1
  uint32_t nth;      // The position among the client's operations.
  uint64_t bits;     // the state of draw()
  uint32_t key = 0;  // The key of the planned operation.
  client::Client* library = nullptr;
};

class Workload {
 public:
  using Machines = std::span<const uint32_t>;  // The machines whose nodes serve; at least one.

  virtual ~Workload() = default;
  virtual const char* property() const = 0;
  // A short operation, on the connection that the client keeps.
  virtual Result<void> act(ClientStep& step, Caller& caller) = 0;
  // An operation that waits for others, with a fiber and a connection of its own.
  virtual Result<void> attend(ClientStep& step, Caller& caller) { return act(step, caller); }
  // If this returns false, all operations go to act(), so those of one client never overlap.
  virtual bool attends() const { return true; }
  virtual bool uses_library() const { return false; }
  // Gives work to the clients that are blocked. Fails as long as there are any.
  virtual Result<void> release(ClientStep&, Machines) { return {}; }
  virtual Result<void> audit(ClientStep& step, Machines machines) = 0;
};

using Workloads = std::map<ClientStyle, std::unique_ptr<Workload>>;

// Each workload is described in its file. `history` must outlive the workload. With `may_cross`, some of its units have
// keys of several shards. `options` is null if the nodes are real.
std::unique_ptr<Workload> make_collections(ClientHistory& history);
std::unique_ptr<Workload> make_work_queue(bool may_cross);
std::unique_ptr<Workload> make_bank(bool may_cross);
std::unique_ptr<Workload> make_consumer_group();
std::unique_ptr<Workload> make_subscribers(const Options* options = nullptr, bool may_cross = false);
std::unique_ptr<Workload> make_connections();
std::unique_ptr<Workload> make_own_keys(ClientStyle style, const Options& options, bool may_cross);
std::unique_ptr<Workload> make_list_append();
std::unique_ptr<Workload> make_hashes();
std::unique_ptr<Workload> make_keyspace();
std::unique_ptr<Workload> make_rivals(const Options* options, bool may_cross);
std::unique_ptr<Workload> make_searches(bool may_cross);
std::unique_ptr<Workload> make_costly(const Options& options);
// Set `swaps` only if no other workload runs, whose WATCH a SWAPDB would abort.
std::unique_ptr<Workload> make_one_redis(bool may_cross, bool swaps);
// See tangle.cc. Call once in a run. Suspends.
Result<void> demand_whole_groups(ClientStep& step, Workload::Machines machines, const Options& options);
uint64_t longest_costly_value(const Options& options);  // in bytes; 0: no client sends costly commands

// Counts the connections with this name (CLIENT SETNAME) that are in a blocking command. Only a node can tell: a client
// also waits for ever if the network has lost its connection. Skips nodes that do not answer. Suspends.
size_t count_blocked(const ClientStep& step, Workload::Machines machines, std::string_view name);

// Sends a command that replies 1 if it has removed the job, and tells the ledger. Suspends.
Result<void> remove_job(Caller& caller, JobLedger& ledger, const std::string& job, const Words& command);

// `accounts` is the reply to an MGET of a bank's three accounts; missing ones count as 0. Returns kCorrupt if their
// total is not 0.
Result<void> check_total(const protocol::Reply& accounts, std::string_view bank);

// Lua that exceeds the memory budget of a script, so that the script must end with an error and without any effect.
inline constexpr std::string_view kGreedyLua = "string.rep('x', 2^30)";
// Sends a command that runs such a script. Succeeds if the reply is that error. Suspends.
Result<void> call_greedy_script(const ClientStep& step, Caller& caller, const Words& command);

}  // namespace mneme::sim
