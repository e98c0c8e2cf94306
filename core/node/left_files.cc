#include "core/node/left_files.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "core/base/text.h"
#include "core/node/data_directory.h"

namespace mneme::node {

namespace {

constexpr std::string_view kDirectory = "group-";

// 0: the name is not that of a group's directory.
GroupId group_of(std::string_view directory) {
  if (!directory.starts_with(kDirectory)) return {};
  return GroupId(whole_number<uint64_t>(directory.substr(kDirectory.size())).value_or(0));
}

}  // namespace

bool LeftFiles::is_in_use(GroupId group) const {
  const auto leaving = leaving_.find(group);
  return leaving != leaving_.end() && !leaving->second.expired();
}

Result<void> LeftFiles::find(const wal::Log& log) {
  GroupId last_unknown;
  for (const std::string& name : TRY(env_.disk.list(""))) {
    const GroupId group = group_of(name);
    if (!group || replicas_.find(group)) continue;
    if (log.removed_generation(group)) {
      leaving_[group];
    } else {
      last_unknown = std::max(last_unknown, group);
      env::log(env_.trace, env::Level::kWarn, "node",
               "the log has no record of group {}, so the files in {} are ignored and not deleted", group.value, name);
    }
  }
  // A split child may use the files of its ancestors, so those stay too if the log has lost the child.
  storage_.files.remove_unclaimed([&](GroupId group) { return group > last_unknown; });
  return {};
}

Result<void> LeftFiles::remove_unused() {
  for (auto left = leaving_.begin(); left != leaving_.end();) {
    const auto& [group, replica] = *left;
    if (!replica.expired()) {
      ++left;
      continue;
    }
    // If the group has a new replica here, that has removed the old files when it was opened.
    if (!replicas_.find(group)) TRY(replica::CheckpointStore::remove_all(env_, directory_of(group)));
    left = leaving_.erase(left);
  }
  return {};
}

}  // namespace mneme::node
