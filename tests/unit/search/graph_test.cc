#include "core/search/index/graph.h"

#include <deque>
#include <random>
#include <set>

#include "tests/test.h"

namespace mneme::search {

namespace {

constexpr size_t kDimensions = 8;
constexpr size_t kNearest = 10;

struct Cloud {
  Vector draw() {
    std::array<float, kDimensions> numbers{};
    for (float& number : numbers) number = static_cast<float>(chance() % 10'000);
    return metric.vector_of({reinterpret_cast<const char*>(numbers.data()), sizeof numbers});
  }

  // The share of the true nearest vectors that the graph finds, over a hundred queries.
  double recall(size_t breadth) {
    constexpr size_t kQueries = 100;
    size_t hits = 0;
    for (size_t iteration = 0; iteration < kQueries; ++iteration) {
      const Vector query = draw();
      const auto distance = [&](Id id) { return metric.distance(query.data(), vectors[id].data()); };
      const std::vector<Id> found = graph.nearest(query.data(), breadth);
      REQUIRE(found.size() == std::min(breadth, present.size()));
      REQUIRE(std::ranges::is_sorted(found, std::greater(), distance));
      REQUIRE(std::ranges::all_of(found, [&](Id id) { return present.contains(id); }));
      std::vector<Id> best(kNearest);
      std::ranges::partial_sort_copy(present, best, {}, distance, distance);
      for (const Id id : best) hits += std::ranges::contains(found, id) ? 1 : 0;
    }
    return static_cast<double>(hits) / kQueries / kNearest;
  }

  std::mt19937 chance{1};  // NOLINT(bugprone-random-generator-seed,cert-msc32-c,cert-msc51-cpp): a test repeats
  Metric metric{{.dimensions = kDimensions}};
  Graph graph{metric};
  std::deque<Vector> vectors;
  std::set<Id> present;
};

}  // namespace

TEST_CASE("a graph finds the nearest vectors, and walks through removed ones", "[search]") {
  Cloud cloud;
  for (Id id = 0; id < 3000; ++id) {
    cloud.graph.put(id, cloud.vectors.emplace_back(cloud.draw()).data());
    cloud.present.insert(id);
  }
  CHECK(cloud.recall(40) >= 0.95);
  for (const size_t left : {1000, 20}) {
    for (; cloud.present.size() > left; cloud.present.erase(cloud.present.begin()))
      cloud.graph.remove(*cloud.present.begin());
    CHECK(cloud.recall(40) >= 0.95);
  }
}

}  // namespace mneme::search
