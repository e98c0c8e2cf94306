#include "sim/check/models/cycles.h"

#include <algorithm>
#include <deque>
#include <numeric>

namespace mneme::check {
namespace {

constexpr uint32_t kNoNode = UINT32_MAX;

// The arcs of a graph, grouped by one of their ends.
class Adjacency {
 public:
  Adjacency(std::span<const Arc> arcs, uint32_t nodes, uint32_t Arc::* end) : begins_(nodes + 1), arcs_(arcs.size()) {
    for (const Arc& arc : arcs) ++begins_[arc.*end];
    std::partial_sum(begins_.begin(), begins_.end(), begins_.begin());
    for (size_t i = arcs.size(); i-- > 0;) arcs_[--begins_[arcs[i].*end]] = arcs[i];
  }
  std::span<const Arc> at(uint32_t node) const {
    return {arcs_.data() + begins_[node], arcs_.data() + begins_[node + 1]};
  }

 private:
  std::vector<size_t> begins_;
  std::vector<Arc> arcs_;
};

// The nodes in the order in which a depth-first search finishes them.
std::vector<uint32_t> finishing_order(const Adjacency& outgoing, uint32_t nodes) {
  std::vector<uint32_t> order;
  std::vector<bool> seen(nodes);
  std::vector<std::pair<uint32_t, size_t>> path;  // a node, and how many of its arcs have been followed
  const auto reach = [&](uint32_t node) {
    if (!seen[node]) path.emplace_back(node, 0);
    seen[node] = true;
  };
  for (uint32_t root = 0; root < nodes; ++root) {
    for (reach(root); !path.empty();) {
      auto& [node, followed] = path.back();
      if (followed < outgoing.at(node).size()) {
        reach(outgoing.at(node)[followed++].to);
      } else {
        order.push_back(node);
        path.pop_back();
      }
    }
  }
  return order;
}

// The arcs within strongly connected components, by Kosaraju's algorithm.
std::vector<Arc> arcs_on_cycles(std::span<const Arc> arcs, uint32_t nodes) {
  const std::vector<uint32_t> order = finishing_order(Adjacency(arcs, nodes, &Arc::from), nodes);
  const Adjacency incoming(arcs, nodes, &Arc::to);
  std::vector<uint32_t> component(nodes, kNoNode);
  std::vector<uint32_t> waiting;
  for (auto root = order.rbegin(); root != order.rend(); ++root) {
    for (waiting.push_back(*root); !waiting.empty();) {
      const uint32_t node = waiting.back();
      waiting.pop_back();
      if (component[node] != kNoNode) continue;
      component[node] = *root;
      for (const Arc& arc : incoming.at(node)) waiting.push_back(arc.from);
    }
  }
  std::vector<Arc> inside;
  std::ranges::copy_if(arcs, std::back_inserter(inside),
                       [&](const Arc& arc) { return component[arc.from] == component[arc.to]; });
  return inside;
}

// Searches breadth first from each node in turn.
class CycleSearch {
 public:
  CycleSearch(std::span<const Arc> arcs, uint32_t nodes, uint32_t first_junction)
      : outgoing_(arcs, nodes, &Arc::from), first_junction_(first_junction), marks_(nodes) {}

  std::vector<Arc> run() {
    constexpr uint64_t kMaxArcsFollowed = 5'000'000;
    for (uint32_t start = 0; start < first_junction_ && shortest_ > 2 && followed_ < kMaxArcsFollowed; ++start) {
      if (!outgoing_.at(start).empty()) search_from(start);
    }
    return cycle_;
  }

 private:
  struct Mark {
    uint32_t start = kNoNode;  // The start node of the last search that reached this node.
    uint32_t length = 0;       // The length of the path from `start`, without junctions.
    const Arc* by = nullptr;
  };

  void search_from(uint32_t start) {
    marks_[start] = {start, 1};
    for (std::deque<uint32_t> waiting = {start}; !waiting.empty() && marks_[waiting.front()].length < shortest_;) {
      const uint32_t node = waiting.front();
      waiting.pop_front();
      for (const Arc& arc : outgoing_.at(node)) {
        ++followed_;
        if (arc.to == start) return keep_cycle(arc);
        if (marks_[arc.to].start == start) continue;
        const bool counts = arc.to < first_junction_;
        marks_[arc.to] = {start, marks_[node].length + (counts ? 1 : 0), &arc};
        waiting.insert(counts ? waiting.end() : waiting.begin(), arc.to);
      }
    }
  }

  void keep_cycle(const Arc& last) {
    shortest_ = marks_[last.from].length;
    cycle_.clear();
    for (const Arc* arc = &last; arc != nullptr; arc = marks_[arc->from].by) cycle_.push_back(*arc);
    std::ranges::reverse(cycle_);
  }

  const Adjacency outgoing_;
  const uint32_t first_junction_;
  std::vector<Mark> marks_;  // Indexed by node.
  std::vector<Arc> cycle_;
  uint32_t shortest_ = UINT32_MAX;  // the length of cycle_
  uint64_t followed_ = 0;
};

}  // namespace

std::vector<Arc> find_short_cycle(std::span<const Arc> arcs, uint32_t nodes, uint32_t first_junction) {
  return CycleSearch(arcs_on_cycles(arcs, nodes), nodes, first_junction).run();
}

}  // namespace mneme::check
