// Creates the users of the source in the target. A user that exists there stays as it is, and so does `default`.
#pragma once

#include "cmd/store/import/job.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

using UserLines = std::vector<std::string>;  // as in ACL LIST

// kInvalid, with the number of the line but not its text.
Result<UserLines> read_acl_file(const std::string& path);
// Empty, after a warning, if the source does not tell.
UserLines list_users(const Source& source);
// A user that the cluster refuses is only a warning. Suspends.
Result<void> create_users(const Job& job, const UserLines& lines);

}  // namespace mneme::cmd::importing
