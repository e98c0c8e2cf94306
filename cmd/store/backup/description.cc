#include "cmd/store/backup/description.h"

#include <nlohmann/json.hpp>

#include "cmd/input/values.h"
#include "cmd/store/directory_tools.h"

namespace mneme::cmd {

std::string describe_backup(const backup::Catalogue& catalogue) {
  std::string text = fmt::format("backup of cluster {:016x} from {}: {}, {}, {} of {}\n", catalogue.cluster.value,
                                 utc_text(catalogue.began.ms), number_of(catalogue.keys(), "key"),
                                 number_of(catalogue.users.size(), "user"), number_of(catalogue.files().size(), "file"),
                                 format_size(catalogue.bytes()));
  if (catalogue.keep != 0 || catalogue.keep_for_ms != 0 || catalogue.generation > 1)
    text.insert(0, fmt::format("generation {} of the ", catalogue.generation));
  for (const auto& [group, node, manifest] : catalogue.shards)
    text +=
        fmt::format("  shard {} at index {}: slots {}, {}, from node {}\n", group.value, manifest.summary.index.value,
                    manifest.summary.shard.slots.text(), number_of(manifest.summary.keys, "key"), node.value);
  return text;
}

std::string backup_json(const backup::Catalogue& catalogue, nlohmann::ordered_json json) {
  json["cluster"] = fmt::format("{:016x}", catalogue.cluster.value);
  json["began_ms"] = catalogue.began.ms;
  json["generation"] = catalogue.generation;
  json["keys"] = catalogue.keys();
  json["files"] = catalogue.files().size();
  json["bytes"] = catalogue.bytes();
  for (const auto& [group, node, manifest] : catalogue.shards)
    json["shards"].push_back({{"group", group.value},
                              {"index", manifest.summary.index.value},
                              {"slots", manifest.summary.shard.slots.text()},
                              {"keys", manifest.summary.keys},
                              {"node", node.value}});
  return json.dump();
}

}  // namespace mneme::cmd
