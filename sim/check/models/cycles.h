// Finds a short cycle in a directed graph.
//
// Some nodes are junctions, which do not count towards the length of a cycle. With a junction, edges from each of m
// nodes to each of n nodes take m + n arcs. No cycle may consist of junctions alone.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace mneme::check {

struct Arc {
  uint32_t from;
  uint32_t to;
  uint32_t label;  // for the caller
};

// Returns the arcs of a cycle that begins at a node below `first_junction`; empty if the graph has no cycle. Takes
// linear time, so in a large graph with many cycles a shorter one may exist.
std::vector<Arc> find_short_cycle(std::span<const Arc> arcs, uint32_t nodes, uint32_t first_junction);

}  // namespace mneme::check
