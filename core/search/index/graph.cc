#include "core/search/index/graph.h"

// The library's own distances are not used, and its prefetches read beyond its lists.
#define NO_MANUAL_VECTORIZATION
#include <hnswlib/hnswlib.h>

namespace mneme::search {

namespace {

class SpaceOfPointers final : public hnswlib::SpaceInterface<double> {
 public:
  explicit SpaceOfPointers(const Metric& metric) : metric_(&metric) {}

  size_t get_data_size() override { return sizeof(const double*); }
  void* get_dist_func_param() override { return this; }
  hnswlib::DISTFUNC<double> get_dist_func() override {
    return [](const void* a, const void* b, const void* space) {
      return static_cast<const SpaceOfPointers*>(space)->metric_->distance(pointer_at(a), pointer_at(b));
    };
  }

 private:
  static const double* pointer_at(const void* data) {
    const double* vector = nullptr;
    std::memcpy(static_cast<void*>(&vector), data, sizeof vector);
    return vector;
  }

  const Metric* metric_;
};

}  // namespace

struct Graph::Library {
  static constexpr size_t kFirstCapacity = 1024;

  explicit Library(const Metric& metric)
      : space(metric), nodes(&space, kFirstCapacity, metric.options().neighbours, metric.options().building_breadth) {}

  SpaceOfPointers space;
  hnswlib::HierarchicalNSW<double> nodes;
};

Graph::Graph(const Metric& metric) : library_(std::make_unique<Library>(metric)) {}

Graph::~Graph() = default;

void Graph::put(Id id, const double* vector) {
  auto& nodes = library_->nodes;
  if (nodes.cur_element_count == nodes.max_elements_) nodes.resizeIndex(nodes.max_elements_ * 3 / 2);
  nodes.addPoint(static_cast<const void*>(&vector), id);
}

void Graph::remove(Id id) { library_->nodes.markDelete(id); }

std::vector<Id> Graph::nearest(const double* vector, size_t count) {
  std::vector<Id> ids;
  for (auto found = library_->nodes.searchKnn(static_cast<const void*>(&vector), count); !found.empty(); found.pop())
    ids.push_back(static_cast<Id>(found.top().second));
  return ids;
}

}  // namespace mneme::search
