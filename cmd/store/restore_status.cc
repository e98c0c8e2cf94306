#include "cmd/store/restore_status.h"

#include <fmt/format.h>

namespace mneme::cmd {

void add_restore_trouble(const Survey& all, std::vector<std::string>& out) {
  bool is_open = false;
  bool is_loading = false;
  for (const Json& shard : all.map["shards"]) {
    const Json* leader = all.leader_of(shard["group"]);
    is_open |= leader != nullptr && leader->contains("restoring");
    is_loading |= leader != nullptr && leader->contains("loading");
  }
  if (!is_open) return;
  out.push_back(
      fmt::format("the cluster has a part of a backup, so {}no key is evicted, and backups and reshards fail; if "
                  "`mneme restore` is not running, {}keep the keys as they are with `mneme restore --abort`",
                  is_loading ? "clients get LOADING, " : "", is_loading ? "repeat it, or " : ""));
}

void add_import_trouble(const Survey& all, std::vector<std::string>& out) {
  if (!all.map.value("import_is_open", false)) return;
  out.emplace_back(
      "an import is open, so clients cannot write and no key is evicted; if `mneme import` is not running, repeat it, "
      "or end it with `mneme import --finish`");
}

}  // namespace mneme::cmd
