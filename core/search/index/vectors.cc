#include "core/search/index/vectors.h"

#include <algorithm>

#include "core/store/limits.h"

namespace mneme::search {

namespace {

size_t bytes_of(const Vector& vector) { return 48 + vector.size() * sizeof(double); }

}  // namespace

void Vectors::put(Id id, Vector vector, Footprint& footprint) {
  if (id >= by_id_.size()) by_id_.resize(id + 1);
  unlinked_.add(id);
  if (!by_id_[id].empty()) {
    std::ranges::copy(vector, by_id_[id].begin());  // the graph has its address
    return;
  }
  by_id_[id] = std::move(vector);
  footprint.grow(bytes_of(by_id_[id]));
}

void Vectors::release(Id id, Footprint& footprint) {
  if (id < by_id_.size() && !by_id_[id].empty()) footprint.shrink(bytes_of(std::exchange(by_id_[id], {})));
}

void Vectors::remove(Id id, Footprint& footprint) {
  if (linked_.contains(id)) graph_->remove(id);
  linked_.remove(id);
  unlinked_.remove(id);
  if (!nodes_.contains(id)) release(id, footprint);
}

bool Vectors::has_work() const { return is_hollow() || unlinked() > 0; }

// Searches would mostly pass removed nodes, whose vectors also take memory.
void Vectors::drop_graph(Footprint& footprint) {
  graph_.reset();
  unlinked_ |= std::exchange(linked_, {});
  const Ids nodes = std::exchange(nodes_, {});
  footprint.shrink(Graph::kEmptyBytes + nodes.size() * Graph::bytes_of_node(metric.options()));
  for (const Id id : (nodes - unlinked_).list()) release(id, footprint);
}

void Vectors::link_some(const env::Workers& workers, Footprint& footprint) {
  constexpr size_t kDimensionsOfJob = 2048;
  constexpr size_t kMostVectorsOfJob = 8;
  if (is_hollow()) return drop_graph(footprint);
  if (!graph_) {
    graph_ = std::make_unique<Graph>(metric);
    footprint.grow(Graph::kEmptyBytes);
  }
  if (to_link_.empty()) to_link_ = unlinked_.list();
  const size_t most = std::clamp<size_t>(kDimensionsOfJob / metric.options().dimensions, 1, kMostVectorsOfJob);
  std::vector<std::pair<Id, const double*>> some;
  for (; !to_link_.empty() && some.size() < most; to_link_.pop_back())
    if (const Id id = to_link_.back(); unlinked_.contains(id)) some.emplace_back(id, by_id_[id].data());
  workers.run([&] {
    for (const auto& [id, vector] : some) graph_->put(id, vector);
  });
  const size_t before = nodes_.size();
  for (const auto& [id, vector] : some) {
    unlinked_.remove(id);
    linked_.add(id);
    nodes_.add(id);
  }
  footprint.grow((nodes_.size() - before) * Graph::bytes_of_node(metric.options()));
}

Ids Vectors::candidates(const Vector& query, size_t count, size_t breadth, const Ids& within) {
  Ids chosen = unlinked_ & within;
  const Ids linked = linked_ & within;
  // The graph knows nothing of the filter, so it must return more in proportion.
  const size_t wanted = std::max(count, breadth) * linked_.size() / std::max<size_t>(linked.size(), 1);
  if (wanted > 0 && wanted <= limits::kMaxGraphBreadth && wanted * metric.options().neighbours < linked.size()) {
    std::vector<Id> near = graph_->nearest(query.data(), wanted);
    std::erase_if(near, [&](Id id) { return !linked.contains(id); });
    // They come from the farthest to the nearest. Too few: the filter prefers distant vectors.
    if (near.size() >= count) {
      chosen.add(std::span(near).last(count));
      return chosen;
    }
  }
  return std::move(chosen |= linked);
}

}  // namespace mneme::search
