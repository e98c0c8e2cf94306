#include "core/search/index/vectors.h"

#include <algorithm>
#include <ranges>

#include "core/base/check.h"
#include "core/store/limits.h"

namespace mneme::search {

namespace {

constexpr size_t kBytesOfOwners = 160;

}  // namespace

size_t Vectors::bytes_of_vector() const {
  constexpr size_t kBytesBesideNumbers = 64;  // its count of references, and its places in a list and in a bitmap
  return kBytesBesideNumbers + metric.size() * sizeof(double);
}

size_t Vectors::bytes_of_node() const {
  constexpr size_t kBytesOfIdentity = 48;
  return Graph::bytes_of_node(metric.options()) + sizeof(Node) + kBytesOfIdentity;
}

size_t Vectors::bytes_of_dividing(size_t indexes) const {
  const bool have_graphs = metric.options().uses_graph && count_ / indexes >= least_linked_ - least_linked_ / 8;
  return have_graphs ? (indexes - 1) * Graph::kEmptyBytes : 0;
}

void Vectors::append(Id id, Vector vector, Footprint& footprint) {
  CHECK(vector.size() == metric.size());
  CHECK(!linked_.contains(id));
  if (id >= by_id_.size()) by_id_.resize(id + 1);
  const auto copy = std::make_shared_for_overwrite<double[]>(vector.size());
  std::ranges::copy(vector, copy.get());
  OfKey& own = by_id_[id];
  if (!own.first) {
    own.first = copy;
  } else {
    if (!own.others) own.others = std::make_unique<std::vector<Stored>>();
    own.others->push_back(copy);
  }
  unlinked_.add(id);
  ++count_;
  footprint.grow(bytes_of_vector());
}

void Vectors::release(Stored& vector, Footprint& footprint) const {
  const bool is_last = vector.use_count() == 1;
  vector = nullptr;
  if (is_last) footprint.shrink(bytes_of_vector());
}

void Vectors::remove(Id id, Footprint& footprint) {
  if (id >= by_id_.size() || !by_id_[id].first) return;
  OfKey own = std::move(by_id_[id]);
  size_t linked = linked_.contains(id) ? own.size() : 0;
  if (!to_link_.empty() && to_link_.back() == id) {
    linked = std::max(linked, linked_of_last_);
    linked_of_last_ = 0;
  }
  for (Ids* ids : {&linked_, &unlinked_, &with_zeros_}) ids->remove(id);
  CHECK(linked <= own.size());
  CHECK(own.size() <= count_);
  count_ -= own.size();
  for (size_t at = 0; at < linked; ++at) unlink(id, own[at], footprint);
  release(own.first, footprint);
  if (!own.others) return;
  for (Stored& vector : *own.others) release(vector, footprint);
}

void Vectors::link(Id id, const Stored& vector, const env::Workers& workers, Footprint& footprint) {
  const uint64_t identity = metric.identity_of(vector.get());
  if (identity == 0) return with_zeros_.add(id);
  if (const auto twin = by_identity_.find(identity); twin != by_identity_.end()) {
    Node& node = nodes_[twin->second];
    if (node.owners) return node.owners->add(id);
    node.owners = std::make_unique<Ids>();
    node.owners->add(std::array{node.owner, id});
    return footprint.grow(kBytesOfOwners);
  }
  const bool is_new = removed_nodes_.empty();
  if (is_new) {
    removed_nodes_.push_back(static_cast<Id>(nodes_.size()));
    nodes_.emplace_back();
  }
  const Id node = removed_nodes_.back();
  removed_nodes_.pop_back();
  workers.run([&] { graph_->put(node, vector.get()); });
  Stored earlier = std::move(nodes_[node].vector);
  nodes_[node] = {vector, id};
  by_identity_.emplace(identity, node);
  release(earlier, footprint);
  if (is_new) footprint.grow(bytes_of_node());
}

// A key may have the same vector twice, so the node may have lost this owner already.
void Vectors::unlink(Id id, const Stored& vector, Footprint& footprint) {
  footprint.pace.spend(metric.options().bytes());
  const auto found = by_identity_.find(metric.identity_of(vector.get()));
  if (found == by_identity_.end()) return;
  Node& node = nodes_[found->second];
  if (node.owners) node.owners->remove(id);
  if (node.owners ? !node.owners->is_empty() : node.owner != id) return;
  graph_->remove(found->second);
  removed_nodes_.push_back(found->second);
  by_identity_.erase(found);
  if (!node.owners) return;
  node.owners = nullptr;
  footprint.shrink(kBytesOfOwners);
}

bool Vectors::has_work() const { return is_hollow() || unlinked() > 0; }

// For a graph whose nodes are mostly removed: searches would spend their time on these, and their vectors take memory.
void Vectors::drop_graph(Footprint& footprint) {
  graph_.reset();
  unlinked_ |= std::exchange(linked_, {});
  with_zeros_ = {};
  to_link_ = std::vector<Id>();
  removed_nodes_ = std::vector<Id>();
  linked_of_last_ = 0;
  footprint.shrink(Graph::kEmptyBytes);
  for (; !nodes_.empty(); nodes_.pop_back()) {
    if (!by_identity_.empty()) by_identity_.erase(by_identity_.begin());
    release(nodes_.back().vector, footprint);
    footprint.shrink(bytes_of_node() + (nodes_.back().owners ? kBytesOfOwners : 0));
  }
  CHECK(by_identity_.empty());
}

void Vectors::link_some(const env::Workers& workers, Footprint& footprint) {
  constexpr size_t kDimensionsAtOnce = 2048;
  constexpr size_t kMaxVectorsAtOnce = 8;
  if (is_hollow()) return drop_graph(footprint);
  if (!graph_) {
    footprint.grow(Graph::kEmptyBytes);
    graph_ = std::make_unique<Graph>(metric);
  }
  if (to_link_.empty()) to_link_ = unlinked_.list();
  size_t left = std::clamp<size_t>(kDimensionsAtOnce / metric.options().dimensions, 1, kMaxVectorsAtOnce);
  while (left > 0 && !to_link_.empty()) {
    const Id id = to_link_.back();
    if (unlinked_.contains(id)) {
      --left;
      CHECK(linked_of_last_ < by_id_[id].size());
      link(id, by_id_[id][linked_of_last_], workers, footprint);
      if (++linked_of_last_ < by_id_[id].size()) continue;
      unlinked_.remove(id);
      linked_.add(id);
    }
    to_link_.pop_back();
    linked_of_last_ = 0;
  }
}

// Returns the keys of `within` on the nearest nodes. Returns nullopt if the nearest `nodes` nodes have fewer than
// `count` such keys, because the filter prefers distant vectors.
std::optional<Ids> Vectors::nearest_in_graph(const Vector& query, size_t count, size_t nodes, const Ids& within) {
  Ids chosen;
  for (const Id near : graph_->nearest(query.data(), nodes) | std::views::reverse) {
    const Node& node = nodes_[near];
    if (node.owners)
      chosen |= *node.owners & within;
    else if (within.contains(node.owner))
      chosen.add(node.owner);
    if (chosen.size() < count) continue;
    if (with_zeros_.is_empty()) return chosen;
    const Vector zeros(metric.size());
    if (metric.distance(zeros.data(), query.data()) <= metric.distance(node.vector.get(), query.data()))
      chosen |= with_zeros_ & within;
    return chosen;
  }
  return std::nullopt;
}

Ids Vectors::candidates(const Vector& query, size_t count, size_t breadth, const Ids& within) {
  Ids chosen = unlinked_ & within;
  const Ids linked = linked_ & within;
  // The graph knows nothing of the filter, so it must return more in proportion.
  const size_t wanted = std::max(count, breadth) * linked_.size() / std::max<size_t>(linked.size(), 1);
  const size_t vectors = linked.size() * count_ / std::max<size_t>(linked_.size() + unlinked_.size(), 1);
  const bool is_graph_faster = wanted <= limits::kMaxGraphBreadth && wanted * metric.options().neighbours < vectors;
  if (count > 0 && is_graph_faster && !by_identity_.empty())
    if (const std::optional<Ids> near = nearest_in_graph(query, count, wanted, linked))
      return std::move(chosen |= *near);
  return std::move(chosen |= linked);
}

double Vectors::distance(Id id, const Vector& query, storage::Pace& pace) const {
  const OfKey& own = by_id_[id];
  double least = std::numeric_limits<double>::infinity();
  for (size_t at = 0; at < own.size(); ++at) {
    least = std::min(least, metric.distance(own[at].get(), query.data()));
    pace.spend(metric.options().dimensions / 4);
  }
  return least;
}

}  // namespace mneme::search
