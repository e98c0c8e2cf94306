// Checks when a node may conclude from its own log that a forwarded write was not executed (property "outcome").
//
// The node then sends the write again. The conclusion holds only if its replica sees every entry, so no write that is
// pending when a snapshot arrives may still depend on it. A client would notice only if the reply is lost, too, and the
// leader changes within the same request.
#include <deque>

#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class ForwardWatch final : public RunPart {
 public:
  ForwardWatch(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    oracle.before_sending.emplace_back([this](uint64_t /*connection*/, const kv::Origin& origin) { note(origin); });
    oracle.after_snapshot.emplace_back(std::bind_front(&ForwardWatch::check, this));
  }

 private:
  void note(const kv::Origin& origin) {
    constexpr size_t kMaxBatches = 256;
    if (recent_.empty() || recent_.back() != origin) recent_.push_back(origin);
    if (recent_.size() > kMaxBatches) recent_.pop_front();
  }

  void check(NodeId node, GroupId group) const {
    const uint32_t n = nodes_.machine_of(node);
    if (n == 0 || node_on(n) == nullptr) return;
    for (const kv::Origin& origin : recent_) {
      const replica::Call* call = node_on(n)->local.replicas.forwards().find(origin);
      if (call != nullptr && call->group == group && call->writes && call->bound_to_term)
        report("outcome",
               "n{} expects to see a forwarded write in the log of group {}, although a snapshot may have it", n,
               group);
    }
  }

  std::deque<kv::Origin> recent_;  // the last batches of all nodes
};

}  // namespace

PartPtr make_forward_watch(KvCluster& cluster, KvOracle& oracle) {
  return std::make_unique<ForwardWatch>(cluster, oracle);
}

}  // namespace mneme::sim
