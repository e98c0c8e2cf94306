// Measures hnswlib alone, with its own vector instructions, on files of floats.
//
//   usage: bench_hnswlib DIMENSIONS VECTORS QUERIES COUNT BREADTH...
//
// Prints the seconds that the graph took. Then, for each breadth, a line with the seconds of all queries and the
// numbers of the nearest vectors of each.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <hnswlib/hnswlib.h>

#include <chrono>
#include <filesystem>
#include <fstream>

namespace {

std::vector<float> floats_in(const std::string& path) {
  std::vector<float> floats(std::filesystem::file_size(path) / sizeof(float));
  std::ifstream(path).read(reinterpret_cast<char*>(floats.data()), std::ssize(std::as_bytes(std::span(floats))));
  return floats;
}

double seconds_of(const auto& work) {
  const auto began = std::chrono::steady_clock::now();
  work();
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
}

}  // namespace

int main(int count, char** words) try {
  const std::vector<std::string> arguments(words + 1, words + count);
  const size_t dimensions = std::stoul(arguments.at(0));
  const std::vector<float> vectors = floats_in(arguments.at(1));
  const std::vector<float> queries = floats_in(arguments.at(2));
  const size_t nearest = std::stoul(arguments.at(3));
  hnswlib::L2Space space(dimensions);
  hnswlib::HierarchicalNSW<float> graph(&space, vectors.size() / dimensions);
  fmt::print("{}\n", seconds_of([&] {
               for (size_t at = 0; at < vectors.size(); at += dimensions) graph.addPoint(&vectors[at], at / dimensions);
             }));
  for (const std::string& breadth : std::span(arguments).subspan(4)) {
    graph.setEf(std::stoul(breadth));
    std::vector<size_t> found;
    const double seconds = seconds_of([&] {
      for (size_t at = 0; at < queries.size(); at += dimensions)
        for (auto near = graph.searchKnn(&queries[at], nearest); !near.empty(); near.pop())
          found.push_back(near.top().second);
    });
    fmt::print("{} {}\n", seconds, fmt::join(found, " "));
  }
  return 0;
} catch (const std::exception& error) {
  std::fputs(error.what(), stderr);
  return 1;
}
