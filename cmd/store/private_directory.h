// Keeps other users of the machine out of a data directory, which has all values and the hashes of passwords.
//
// disk::open_disk() creates files and directories for their owner alone. This header is for those that exist already:
// created by an earlier release, copied from elsewhere, or opened to a group by Kubernetes.
#pragma once

#include <string>

namespace mneme::cmd {

// Takes all permissions of the group and of others from the node's files and directories in `path`. Does the same with
// `path` itself, unless that has files of other programs or belongs to another user, as the root of a volume may.
// Warns on stderr if other users can still reach the data.
void make_data_private(const std::string& path);

}  // namespace mneme::cmd
