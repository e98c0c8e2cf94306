// Checks that no node of a large cluster counts as sick because a peer has closed a link that it did not need (property
// "availability"). Such a node would give up its shards, hide the peer from clients, and publish nothing to it.
#include "core/service/server/server.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

constexpr int kCalmTimeouts = 8;  // election timeouts without trouble before the oracle judges

class Neighbours final : public RunPart {
 public:
  Neighbours(KvCluster& cluster, std::function<bool()> has_trouble)
      : RunPart(cluster), has_trouble_(std::move(has_trouble)) {}

  void sample() override {
    if (!cluster_.clients_work) return;
    if (has_trouble_()) troubled_at_ = world_.now();
    if (world_.now() - troubled_at_ < kCalmTimeouts * time_of(KvOption::election_timeout)) return;
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (const node::Server* node = node_on(n)) judge(*node);
  }

 private:
  void judge(const node::Server& node) {
    for (const NodeId id : node.local.peers.sickness.cut_off()) {
      const uint32_t machine = nodes_.machine_of(id);
      const node::Server* peer = machine == 0 ? nullptr : node_on(machine);
      if (peer != nullptr && !peer->local.peers.liveness.is_neighbour(node.local.identity.node))
        report("availability", "n{} counts as sick without a fault, because n{} keeps no link to it",
               node.local.identity.node, id);
    }
  }

  const std::function<bool()> has_trouble_;
  WorldTime troubled_at_ = 0;
};

}  // namespace

PartPtr make_neighbours(KvCluster& cluster, std::function<bool()> has_trouble) {
  return std::make_unique<Neighbours>(cluster, std::move(has_trouble));
}

}  // namespace mneme::sim
