// A hierarchical navigable small world (Malkov and Yashunin, 2016), from hnswlib. It finds near vectors without
// looking at all, and misses a few.
//
// The graph has only pointers to the vectors. Searches still pass through a removed node until its id is put again, so
// its vector must stay until then. No two calls may overlap, but a job (core/env/workers.h) may make them.
#pragma once

#include <memory>

#include "core/search/index/ids.h"
#include "core/search/index/metric.h"

namespace mneme::search {

class Graph {
 public:
  static constexpr size_t kEmptyBytes = 3 << 20;  // the library's locks
  static size_t bytes_of_node(const kv::indexes::VectorOptions& options) { return 160 + 12 * options.neighbours; }

  explicit Graph(const Metric& metric);  // `metric` must outlive this object.
  ~Graph();

  void put(Id id, const double* vector);  // The id must be new, or have been removed.
  void remove(Id id);                     // The id must be in the graph.
  // Returns up to `count` near ids, from the farthest to the nearest. The graph must not be empty, nor `count` 0.
  std::vector<Id> nearest(const double* vector, size_t count);

 private:
  struct Library;
  const std::unique_ptr<Library> library_;
};

}  // namespace mneme::search
