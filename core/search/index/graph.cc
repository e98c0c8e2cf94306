#include "core/search/index/graph.h"

// The library's own distances are not used, and its prefetches read beyond its lists.
#define NO_MANUAL_VECTORIZATION
#include <hnswlib/hnswlib.h>

#include <span>
#include <utility>

#include "core/base/check.h"

namespace mneme::search {

namespace {

const double* pointer_at(const void* data) {
  const double* vector = nullptr;
  std::memcpy(static_cast<void*>(&vector), data, sizeof vector);
  return vector;
}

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
  const Metric* metric_;
};

using Nodes = hnswlib::HierarchicalNSW<double>;
using Node = hnswlib::tableint;

// The library of Debian 12 makes 65,536 locks, 2.5 MiB, but picks one by the number of a node. A simulated cluster has
// dozens of tiny graphs.
template <class AnyNodes>
void fit_locks(AnyNodes& nodes) {
  if constexpr (requires { nodes.link_list_update_locks_; }) {
    using Locks = decltype(nodes.link_list_update_locks_);
    nodes.link_list_update_locks_ = Locks(std::min(nodes.max_elements_, size_t{AnyNodes::max_update_element_locks}));
  }
}

// One search of the graph, which mostly waits for memory. The library's own search loads one vector after the other,
// and cannot prefetch through our pointers. This one prefetches all neighbours of a node at once, and so takes two
// thirds of the time.
class Walk {
 public:
  Walk(const Nodes& nodes, const Metric& metric, const double* query) : nodes_(nodes), metric_(metric), query_(query) {}
  ~Walk() { nodes_.visited_list_pool_->releaseVisitedList(seen_); }
  Walk(const Walk&) = delete;
  Walk& operator=(const Walk&) = delete;

  std::vector<Id> nearest(size_t count) {
    std::priority_queue<Found> best;
    std::priority_queue<Found, std::vector<Found>, std::greater<>> open;
    const auto offer = [&](Found one) {
      if (best.size() == count && best.top() < one) return;
      open.push(one);
      if (!nodes_.isMarkedDeleted(one.second)) best.push(one);
      if (best.size() > count) best.pop();
    };
    for (const Found& one : descend()) offer(one);
    while (!open.empty() && (best.size() < count || open.top() <= best.top())) {
      const Node next = open.top().second;
      open.pop();
      visit_neighbours(next, 0, offer);
    }
    std::vector<Id> ids;
    for (; !best.empty(); best.pop()) ids.push_back(static_cast<Id>(nodes_.getExternalLabel(best.top().second)));
    return ids;
  }

 private:
  using Found = std::pair<double, Node>;  // A distance and its node.

  const double* vector_of(Node node) const { return pointer_at(nodes_.getDataByInternalId(node)); }
  bool is_new(Node node) { return std::exchange(seen_->mass[node], seen_->curV) != seen_->curV; }

  // Goes greedily through the upper levels of the graph. Returns each vertex whose distance it has computed.
  std::vector<Found> descend() {
    Found nearest{metric_.distance(query_, vector_of(nodes_.enterpoint_node_)), nodes_.enterpoint_node_};
    is_new(nearest.second);
    std::vector<Found> all{nearest};
    for (int level = nodes_.maxlevel_; level > 0;) {
      const Node from = nearest.second;
      visit_neighbours(from, level, [&](Found one) { nearest = std::min(nearest, all.emplace_back(one)); });
      if (nearest.second == from) --level;
    }
    return all;
  }

  void visit_neighbours(Node node, int level, const auto& visitor) {
    hnswlib::linklistsizeint* const list = nodes_.get_linklist_at_level(node, level);
    fresh_.clear();
    for (const Node neighbour : std::span(list + 1, nodes_.getListCount(list)))
      if (is_new(neighbour)) fresh_.emplace_back(neighbour, vector_of(neighbour));
    for (const auto& [neighbour, vector] : fresh_) metric_.prefetch(vector);
    for (const auto& [neighbour, vector] : fresh_) visitor(Found{metric_.distance(query_, vector), neighbour});
  }

  const Nodes& nodes_;
  const Metric& metric_;
  const double* const query_;
  hnswlib::VisitedList* const seen_ = nodes_.visited_list_pool_->getFreeVisitedList();
  std::vector<std::pair<Node, const double*>> fresh_;
};

}  // namespace

struct Graph::Library {
  static constexpr size_t kFirstCapacity = 1024;

  explicit Library(const Metric& of_vectors)
      : metric(of_vectors),
        space(metric),
        nodes(&space, kFirstCapacity, metric.options().neighbours, metric.options().building_breadth) {
    fit_locks(nodes);
  }

  const Metric& metric;
  SpaceOfPointers space;
  Nodes nodes;
};

Graph::Graph(const Metric& metric) : library_(std::make_unique<Library>(metric)) {}

Graph::~Graph() = default;

void Graph::put(Id id, const double* vector) {
  auto& nodes = library_->nodes;
  if (nodes.cur_element_count == nodes.max_elements_) {
    nodes.resizeIndex(nodes.max_elements_ * 3 / 2);
    fit_locks(nodes);
  }
  nodes.addPoint(static_cast<const void*>(&vector), id);
}

void Graph::remove(Id id) { library_->nodes.markDelete(id); }

std::vector<Id> Graph::nearest(const double* vector, size_t count) {
  CHECK(count > 0);
  return Walk(library_->nodes, library_->metric, vector).nearest(count);
}

}  // namespace mneme::search
