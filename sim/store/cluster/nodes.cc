#include "sim/store/cluster/nodes.h"

#include <fmt/format.h>

#include <algorithm>

namespace mneme::sim {

namespace {
constexpr uint16_t kPort = 6399;
}

KvNodes::KvNodes(const Options& options, const KvReplicas& replicas)
    : replicas_(replicas), founders_(static_cast<uint32_t>(options[KvOption::nodes])) {
  const uint32_t size = founders_ + static_cast<uint32_t>(options["joins"]);
  for (uint32_t n = 1; n <= size; ++n)
    places_.push_back({.address = {fmt::format("n{}", n), kPort}, .off = n > founders_});
}

std::vector<env::Address> KvNodes::others(uint32_t n) const {
  std::vector<env::Address> addresses;
  for (uint32_t back = 1; back < size(); ++back)
    if (const uint32_t m = (n - 1 + size() - back) % size() + 1; !is_off(m)) addresses.push_back(address(m));
  return addresses;
}

NodeId KvNodes::id(uint32_t n) const {
  if (n <= founders_ && !is_replaced(n)) return NodeId(n);
  const std::string address = env::to_string(this->address(n));
  NodeId id;
  for (const auto& [known, node] : replicas_.shape().map().nodes())
    if (node.peer_address == address && known > places_[n - 1].before) id = known;
  return id;
}

uint32_t KvNodes::machine_of(NodeId id) const {
  for (uint32_t n = 1; n <= size(); ++n)
    if (this->id(n) == id) return n;
  return 0;
}

void KvNodes::replace(uint32_t n, bool same_address) {
  Place& place = places_[n - 1];
  place.before = std::max(place.before, id(n));
  place.replaced = true;
  if (!same_address) ++place.address.port;
}

uint32_t KvNodes::leader_of(GroupId group) const {
  uint32_t leader = 0;
  Term term;
  for (uint32_t n = 1; n <= size(); ++n) {
    const raft::View* seen = last_seen(n, group);
    if (!seen || seen->role != raft::Role::kLeader || seen->term < term) continue;
    leader = n;
    term = seen->term;
  }
  return leader;
}

}  // namespace mneme::sim
