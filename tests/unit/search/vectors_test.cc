#include "core/search/index/vectors.h"

#include <random>

#include "tests/test.h"

namespace {

using namespace mneme;
using namespace mneme::search;

constexpr size_t kLength = 48;

struct Collection {
  explicit Collection(kv::indexes::Metric metric)
      : vectors({.uses_graph = true, .dimensions = kLength, .metric = metric, .neighbours = 8, .building_breadth = 64},
                1) {}

  // Draws a vector of length 1, as embeddings are, so the zero vector is nearer to it than most others.
  std::vector<float> draw() {
    std::vector<float> numbers(kLength);
    float sum = 0;
    for (float& number : numbers) {
      number = static_cast<float>(chance() % 2001) - 1000;
      sum += number * number;
    }
    for (float& number : numbers) number /= std::sqrt(sum);
    return numbers;
  }
  Vector vector_of(const std::vector<float>& numbers) const {
    return vectors.metric.vector_of({reinterpret_cast<const char*>(numbers.data()), kLength * sizeof(float)});
  }
  void add(search::Id id, const std::vector<float>& numbers) {
    vectors.append(id, vector_of(numbers), footprint);
    all.add(id);
  }
  void remove(search::Id id) {
    vectors.remove(id, footprint);
    all.remove(id);
  }
  void link() {
    while (vectors.has_work()) vectors.link_some(env::kNoWorkers, footprint);
  }
  Ids near(const std::vector<float>& numbers, size_t count = 1) {
    return vectors.candidates(vector_of(numbers), count, /*breadth=*/40, all);
  }

  std::mt19937 chance{1};  // NOLINT(bugprone-random-generator-seed,cert-msc32-c,cert-msc51-cpp): a test repeats
  Vectors vectors;
  Ids all;
  storage::Pace pace;
  size_t bytes = 0;
  size_t all_bytes = 0;
  Footprint footprint{bytes, all_bytes, SIZE_MAX, pace};
};

}  // namespace

TEST_CASE("zero vectors and equal ones hide no other key from a graph", "[search]") {
  const auto metric = GENERATE(kv::indexes::Metric::kL2, kv::indexes::Metric::kCosine);
  const bool are_zero = GENERATE(true, false);
  Collection keys(metric);
  const std::vector<float> common = are_zero ? std::vector<float>(kLength) : keys.draw();
  std::map<search::Id, std::vector<float>> ordinary;
  for (search::Id id = 0; id < 1500; ++id) {
    std::vector<float> scaled = common;
    if (metric == kv::indexes::Metric::kCosine)
      for (float& number : scaled) number *= static_cast<float>(1 + id % 7);
    keys.add(id, id % (are_zero ? 20 : 3) == 0 ? scaled : ordinary[id] = keys.draw());
  }
  keys.link();
  size_t found = 0;
  for (const auto& [id, numbers] : ordinary) {
    const Ids near = keys.near(numbers);
    REQUIRE(near.size() < ordinary.size());  // Shows that the graph has answered.
    found += near.contains(id) ? 1 : 0;
  }
  CHECK(found >= ordinary.size() * 98 / 100);
  if (!are_zero || metric == kv::indexes::Metric::kL2) CHECK(keys.near(common, 10).contains(0));
}

TEST_CASE("a key is as near as the nearest of its vectors", "[search]") {
  Collection keys(kv::indexes::Metric::kL2);
  std::vector<std::vector<float>> drawn;
  for (search::Id id = 0; id < 1200; ++id) keys.add(id / 3, drawn.emplace_back(keys.draw()));
  keys.link();
  for (search::Id id = 0; id < 1200; id += 97) {
    CHECK(keys.near(drawn[id]).list() == std::vector<search::Id>{id / 3});
    CHECK(keys.vectors.distance(id / 3, keys.vector_of(drawn[id]), keys.pace) == 0);
  }
}

TEST_CASE("vectors that come and go during their linking leave no memory and no owner behind", "[search]") {
  Collection keys(kv::indexes::Metric::kL2);
  std::vector<std::vector<float>> pool{std::vector<float>(kLength)};
  while (pool.size() < 2000) pool.push_back(keys.draw());
  std::map<search::Id, std::vector<size_t>> owned;
  for (int iteration = 0; iteration < 1500; ++iteration) {
    const search::Id id = keys.chance() % 200;
    keys.remove(id);
    owned.erase(id);
    for (size_t left = keys.chance() % 12; left > 0; --left)
      keys.add(id, pool[owned[id].emplace_back(keys.chance() % (left % 2 == 0 ? 5 : pool.size()))]);
    if (keys.vectors.has_work()) keys.vectors.link_some(env::kNoWorkers, keys.footprint);
  }
  keys.link();
  size_t found = 0;
  for (const auto& [id, places] : owned) found += keys.near(pool[places.back()]).contains(id) ? 1 : 0;
  CHECK(found >= owned.size() * 95 / 100);
  for (const auto& [id, places] : owned) keys.remove(id);
  keys.link();
  CHECK(keys.bytes == 0);
}
