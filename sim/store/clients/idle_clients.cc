// Clients that connect to a node and send nothing, until the node has no descriptor left for another connection. A
// connection pool that has grown too large does the same, and so does an attacker.
//
// In runs with idle clients a node's process has few descriptors: those that the node reserves for itself, and
// some for clients. A node that needs a descriptor for a file and gets none is a finding.
#include "sim/store/clients/parts.h"

namespace mneme::sim {

// The connections exist in the second third of the faults. Those that the node closes are opened again.
class IdleClients final : public RunPart {
 public:
  using RunPart::RunPart;

  void begin() override {
    if (options_[KvOption::idle_clients] == 0) return;
    start("idle", [this](Env& env) {
      sleep_for(env, duration_of(WorldOption::duration) / 3);
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        for (size_t i = 0; i < size_of(KvOption::idle_clients); ++i)
          scope.spawn_daemon("idle client", [&] { idle(env); });
        sleep_for(env, duration_of(WorldOption::duration) / 3);
      });
    });
  }

 private:
  void idle(Env& env) const {
    for (std::string read;; sleep_for(env, 3s))
      if (auto stream = env.network.connect(nodes_.address(pick(nodes_.founders(), 3))))
        while (env::read_more(**stream, read).value_or(0) != 0) continue;
  }
};

PartPtr make_idle_clients(KvCluster& cluster) { return std::make_unique<IdleClients>(cluster); }

}  // namespace mneme::sim
