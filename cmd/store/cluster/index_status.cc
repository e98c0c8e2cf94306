#include "cmd/store/cluster/index_status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>

#include "core/base/printable.h"

namespace mneme::cmd {

namespace {

// Over the replicas on which an index is not ready.
struct UnreadyIndex {
  std::set<uint64_t> nodes;
  uint64_t read_keys = 0;
  uint64_t keys = 0;
};

std::map<std::string, UnreadyIndex> unready_indexes(const Survey& all, bool are_too_large) {
  constexpr size_t kShownBytes = 64;
  std::map<std::string, UnreadyIndex> by_name;
  for (const auto& [group, replicas] : all.groups) {
    for (const auto& [node, replica] : replicas) {
      for (const Json& index : replica.value("unready_indexes", Json::array())) {
        if (index.value("is_too_large", false) != are_too_large) continue;
        UnreadyIndex& sum = by_name[printable(index.value("name", ""), kShownBytes)];
        sum.nodes.insert(node);
        sum.read_keys += index.value("read_keys", uint64_t{0});
        sum.keys += index.value("keys", uint64_t{0});
      }
    }
  }
  return by_name;
}

}  // namespace

std::string index_builds_text(const Survey& all) {
  std::string text;
  // Not all keys need have the index's prefixes.
  for (const auto& [name, index] : unready_indexes(all, /*are_too_large=*/false))
    text +=
        fmt::format("the index '{}' is being built on n{}: at least {} % done\n", name, fmt::join(index.nodes, ", n"),
                    std::min<uint64_t>(100 * index.read_keys / std::max<uint64_t>(index.keys, 1), 99));
  return text;
}

std::vector<std::string> index_troubles(const Survey& all) {
  std::vector<std::string> out;
  for (const auto& [name, index] : unready_indexes(all, /*are_too_large=*/true))
    out.push_back(
        fmt::format("the index '{}' does not fit into the memory of n{}, so searches fail there; raise "
                    "--max-memory, or drop an index",
                    name, fmt::join(index.nodes, ", n")));
  return out;
}

}  // namespace mneme::cmd
