// A client of a kv run, whose process may be killed and started again.
#pragma once

#include "core/client/client.h"
#include "sim/store/clients/history_recorder.h"
#include "sim/store/cluster/nodes.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

// All references outlive the client.
struct ClientParts {
  World& world;
  const KvNodes& nodes;
  ClientHistory& history;
  const PlannedClient& plan;
  uint32_t number;                            // of the client, from 1
  Duration timeout;                           // for a connection or a reply
  const std::function<void(Finding)>& found;  // gets each wrong reply that the client notices itself
};

class KvClientProcess {
 public:
  explicit KvClientProcess(const ClientParts& parts) : own_(parts) {}
  virtual ~KvClientProcess() = default;
  // Runs as the client's process. Performs the planned operations that no earlier process has begun; returns when all
  // are done.
  virtual Result<void> run(Env& env) = 0;
  virtual bool finished() const { return next_ == own_.plan.operations.size(); }

 protected:
  using Group = std::span<const PlannedOp>;
  // Both wait for the time of each group or operation that is left and not overdue, and call `perform`.
  void for_each_group(Env& env, const std::function<void(Group)>& perform);
  void for_each_operation(Env& env, const std::function<void(const PlannedOp&)>& perform);
  // With the present addresses of the nodes. A call may take PlannedClient::timeout_factor timeouts.
  client::Options library_options(bool sessions) const;

  const ClientParts own_;

 private:
  bool await_next(Env& env);

  size_t next_ = 0;  // index of the next planned operation
};

// Each is described in its file.
class Workload;
std::unique_ptr<KvClientProcess> make_library_client(const ClientParts& parts);
std::unique_ptr<KvClientProcess> make_hash_client(const ClientParts& parts);
std::unique_ptr<KvClientProcess> make_keyspace_client(const ClientParts& parts);
std::unique_ptr<KvClientProcess> make_workload_client(const ClientParts& parts, Workload& workload);

}  // namespace mneme::sim
