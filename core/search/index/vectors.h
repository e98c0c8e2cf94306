// The index of one VECTOR attribute.
//
// An insertion into the graph takes about a millisecond, so it happens later, in the background. Until then the vector
// is *unlinked*, and each search compares it directly. So does a search that the graph would not make faster.
#pragma once

#include <deque>

#include "core/env/workers.h"
#include "core/search/index/footprint.h"
#include "core/search/index/graph.h"

namespace mneme::search {

class Vectors {
 public:
  // `least_linked`: fewer vectors get no graph.
  Vectors(const kv::indexes::VectorOptions& options, size_t least_linked)
      : metric(options), least_linked_(least_linked) {}

  const Metric metric;

  // No two calls of these four may overlap.
  void put(Id id, Vector vector, Footprint& footprint);
  void remove(Id id, Footprint& footprint);
  // Improves the graph for a few milliseconds. Suspends.
  void link_some(const env::Workers& workers, Footprint& footprint);
  // Some of `within`, which probably has the `count` nearest ones. `breadth`: EF_RUNTIME.
  Ids candidates(const Vector& query, size_t count, size_t breadth, const Ids& within);

  bool has_work() const;  // for link_some()
  size_t unlinked() const { return metric.options().uses_graph && size() >= least_linked_ ? unlinked_.size() : 0; }
  // For an id that candidates() has returned.
  double distance(Id id, const Vector& query) const { return metric.distance(by_id_[id].data(), query.data()); }

 private:
  size_t size() const { return linked_.size() + unlinked_.size(); }
  bool is_hollow() const { return graph_ && 4 * size() < nodes_.size(); }
  void release(Id id, Footprint& footprint);
  void drop_graph(Footprint& footprint);

  const size_t least_linked_;
  std::deque<Vector> by_id_;
  Ids linked_;
  Ids unlinked_;
  Ids nodes_;                // of the graph, with the removed ones
  std::vector<Id> to_link_;  // may also have ids that are no longer unlinked
  std::unique_ptr<Graph> graph_;
};

}  // namespace mneme::search
