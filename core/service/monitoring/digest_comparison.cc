#include "core/service/monitoring/digest_comparison.h"

#include <algorithm>

#include "core/raft/quorum.h"

namespace mneme::node {

namespace {

// Compares at the newest common index. Returns nullopt if the replicas have no index in common.
std::optional<bool> have_equal_digests(const replica::Digests& one, const replica::Digests& other) {
  for (auto mark = one.rbegin(); mark != one.rend(); ++mark)
    if (const auto same = other.find(mark->first); same != other.end()) return same->second == mark->second;
  return std::nullopt;
}

// Among the indexes with different digests, uses the one that most replicas know; in a tie, the newest.
DigestMismatch find_odd_replicas(const GroupDigests& replicas) {
  std::map<LogIndex, std::map<NodeId, uint64_t>> by_index;
  for (const auto& [node, digests] : replicas)
    for (const auto& [index, digest] : digests) by_index[index][node] = digest;
  DigestMismatch best;
  size_t max_nodes = 0;
  for (const auto& [index, digests] : by_index) {
    std::map<uint64_t, size_t> counts;
    for (const auto& [node, digest] : digests) ++counts[digest];
    if (counts.size() == 1 || digests.size() < max_nodes) continue;
    max_nodes = digests.size();
    best = {.index = index};
    for (const auto& [node, digest] : digests)
      if (2 * counts[digest] <= digests.size()) best.odd.push_back(node);
    best.has_majority = best.odd.size() < digests.size();
  }
  return best;
}

bool is_majority(const std::set<NodeId>& nodes, const std::vector<ReplicaId>& voters) {
  const auto among = std::ranges::count_if(voters, [&](ReplicaId voter) { return nodes.contains(voter.node()); });
  return static_cast<size_t>(among) >= raft::majority_of(voters.size());
}

}  // namespace

std::optional<LogIndex> outvoted_at(NodeId node, const GroupDigests& replicas,
                                    const raft::Configuration& configuration) {
  const replica::Digests& own = replicas.at(node);
  std::set<NodeId> agreeing;  // The nodes that agree with `node` at an index seen so far.
  for (auto mark = own.rbegin(); mark != own.rend(); ++mark) {
    std::map<uint64_t, std::set<NodeId>> by_digest;
    for (const auto& [other, digests] : replicas)
      if (const auto found = digests.find(mark->first); found != digests.end()) by_digest[found->second].insert(other);
    agreeing.merge(std::set(by_digest[mark->second]));
    for (const auto& [digest, nodes] : by_digest) {
      if (!is_majority(nodes, configuration.voters)) continue;
      if (configuration.joint() && !is_majority(nodes, configuration.outgoing)) continue;
      const bool agrees = std::ranges::any_of(nodes, [&](NodeId other) { return agreeing.contains(other); });
      return agrees ? std::nullopt : std::optional(mark->first);
    }
  }
  return std::nullopt;
}

DigestComparison compare_digests(const GroupDigests& replicas) {
  DigestComparison result;
  bool differ = false;
  for (auto one = replicas.begin(); one != replicas.end(); ++one)
    for (auto other = std::next(one); other != replicas.end(); ++other)
      if (const std::optional<bool> equal = have_equal_digests(one->second, other->second)) {
        result.compared.insert({one->first, other->first});
        differ |= !*equal;
      }
  if (differ) result.mismatch = find_odd_replicas(replicas);
  return result;
}

}  // namespace mneme::node
