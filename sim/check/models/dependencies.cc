#include "sim/check/models/dependencies.h"

#include <algorithm>
#include <map>
#include <utility>

namespace mneme::check {
namespace {

// Returns the first stretch of a closed walk that comes back to a transaction.
std::vector<Dependency> first_loop(std::vector<Dependency> walk) {
  std::map<uint32_t, std::vector<Dependency>::iterator> left_by;
  for (auto edge = walk.begin(); edge != walk.end(); ++edge) {
    left_by[edge->from] = edge;
    if (left_by.contains(edge->to)) return {left_by[edge->to], edge + 1};
  }
  return walk;
}

}  // namespace

void DependencyGraph::add(const Dependency& edge) {
  if (edge.from != edge.to) edges_.push_back(edge);
}

// Each node exists twice. An rw edge leads to the odd copy, and no rw edge leaves the odd copy of a transaction.
std::vector<Arc> DependencyGraph::cycle_without_adjacent_rw() const {
  std::vector<Arc> arcs;
  for (uint32_t i = 0; i < edges_.size(); ++i) {
    const Dependency& edge = edges_[i];
    if (edge.type == Dependency::kReadWrite) {
      arcs.push_back({2 * edge.from + (edge.from < transactions_ ? 0 : 1), 2 * edge.to + 1, i});
    } else if (edge.type != Dependency::kRealTime) {
      arcs.push_back({2 * edge.from, 2 * edge.to, i});
      arcs.push_back({2 * edge.from + 1, 2 * edge.to, i});
    }
  }
  return find_short_cycle(arcs, 2 * nodes_, 2 * transactions_);
}

std::vector<Dependency> DependencyGraph::cycle_at(Isolation level) const {
  // The lowest level at which each type of edge counts, indexed by Dependency::Type.
  constexpr Isolation kCountsFrom[] = {Isolation::kReadUncommitted, Isolation::kReadCommitted, Isolation::kSerializable,
                                       Isolation::kStrictSerializable};
  std::vector<Arc> arcs;
  if (level == Isolation::kSnapshot) {
    arcs = cycle_without_adjacent_rw();
  } else {
    for (uint32_t i = 0; i < edges_.size(); ++i) {
      if (level >= kCountsFrom[edges_[i].type]) arcs.push_back({edges_[i].from, edges_[i].to, i});
    }
    arcs = find_short_cycle(arcs, nodes_, transactions_);
  }
  std::vector<Dependency> walk;
  for (const Arc& arc : arcs) {
    const Dependency& edge = edges_[arc.label];
    if (edge.from < transactions_) walk.push_back(edge);
    walk.back().to = edge.to;
    walk.back().later = edge.later;
  }
  // A shortest walk can pass both copies of a transaction, but the stretch between them is forbidden by itself.
  return first_loop(std::move(walk));
}

std::vector<Dependency> DependencyGraph::forbidden_cycle(Isolation level) const {
  std::vector<Dependency> cycle;
  for (int lower = std::to_underlying(level); lower >= 0; --lower) {
    std::vector<Dependency> worse = cycle_at(static_cast<Isolation>(lower));
    if (worse.empty()) break;
    cycle = std::move(worse);
  }
  return cycle;
}

std::string anomaly_of(const std::vector<Dependency>& cycle) {
  const auto count = [&](Dependency::Type type) { return std::ranges::count(cycle, type, &Dependency::type); };
  std::string name = count(Dependency::kWriteRead) == 0 ? "G0" : "G1c";
  if (count(Dependency::kReadWrite) > 0) name = count(Dependency::kReadWrite) == 1 ? "G-single" : "G-nonadjacent";
  for (size_t i = 0; i < cycle.size(); ++i) {
    if (cycle[i].type == Dependency::kReadWrite && cycle[(i + 1) % cycle.size()].type == cycle[i].type)
      name = "G2-item";
  }
  return count(Dependency::kRealTime) == 0 ? name : name + "-realtime";
}

}  // namespace mneme::check
