// The index of one VECTOR attribute. A key may have several vectors; its distance is that of the nearest one.
//
// An insertion into the graph takes about a millisecond, so it happens later, in the background. Until then the key is
// *unlinked*, and each search compares it directly. So does a search that the graph would not make faster.
//
// Two kinds of vectors would ruin a graph. Equal ones would fill each other's lists of neighbours, so they share one
// node. A vector of zeros is nearer to most others than these are to each other, so it would become their only
// neighbour; it gets no node.
#pragma once

#include <deque>
#include <map>

#include "core/env/workers.h"
#include "core/search/index/footprint.h"
#include "core/search/index/graph.h"

namespace mneme::search {

class Vectors {
 public:
  // With fewer than `least_linked` vectors, no graph is built.
  Vectors(const kv::indexes::VectorOptions& options, size_t least_linked)
      : metric(options), least_linked_(least_linked) {}

  const Metric metric;

  // No two calls of these four may overlap. append() is for an id that link_some() has not seen since its remove().
  void append(Id id, Vector vector, Footprint& footprint);
  void remove(Id id, Footprint& footprint);
  // Improves the graph for a few milliseconds. Suspends.
  void link_some(const env::Workers& workers, Footprint& footprint);
  // Returns a subset of `within` that probably includes the `count` nearest keys. `breadth` is EF_RUNTIME.
  Ids candidates(const Vector& query, size_t count, size_t breadth, const Ids& within);

  bool has_work() const;  // Whether link_some() has anything to do.
  size_t unlinked() const { return has_enough_for_graph() ? unlinked_.size() : 0; }
  // For an id that candidates() has returned. May suspend.
  double distance(Id id, const Vector& query, storage::Pace& pace) const;
  size_t bytes_of_dividing(size_t indexes) const;  // see Index

 private:
  // A node of the graph may outlive the key whose vector it has.
  using Stored = std::shared_ptr<const double[]>;
  struct OfKey {
    Stored first;
    std::unique_ptr<std::vector<Stored>> others;

    size_t size() const { return (first ? 1 : 0) + (others ? others->size() : 0); }
    const Stored& operator[](size_t at) const { return at == 0 ? first : (*others)[at - 1]; }
  };
  struct Node {
    Stored vector;
    Id owner = 0;                 // the only key with that vector, unless there are `owners`
    std::unique_ptr<Ids> owners;  // most nodes have one, for which a bitmap would be too large
  };

  bool has_enough_for_graph() const { return metric.options().uses_graph && count_ >= least_linked_; }
  bool is_hollow() const { return graph_ && 4 * by_identity_.size() < nodes_.size(); }
  size_t bytes_of_vector() const;
  size_t bytes_of_node() const;
  void release(Stored& vector, Footprint& footprint) const;
  void link(Id id, const Stored& vector, const env::Workers& workers, Footprint& footprint);
  void unlink(Id id, const Stored& vector, Footprint& footprint);
  void drop_graph(Footprint& footprint);
  std::optional<Ids> nearest_in_graph(const Vector& query, size_t count, size_t nodes, const Ids& within);

  const size_t least_linked_;
  std::deque<OfKey> by_id_;
  size_t count_ = 0;  // the vectors of all keys
  Ids linked_;
  Ids unlinked_;
  Ids with_zeros_;             // linked keys that have a vector of zeros
  std::vector<Id> to_link_;    // may also have ids that are no longer unlinked
  size_t linked_of_last_ = 0;  // How many vectors of the last key in `to_link_` are linked.

  std::unique_ptr<Graph> graph_;
  std::deque<Node> nodes_;              // Indexed by the node's id in the graph.
  std::map<uint64_t, Id> by_identity_;  // the nodes that have an owner; see Metric::identity_of()
  std::vector<Id> removed_nodes_;       // The nodes without an owner, which can be reused.
};

}  // namespace mneme::search
