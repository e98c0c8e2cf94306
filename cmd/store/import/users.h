// Creates the users of the source in the target, and keeps them equal to the source's. A user that the import has not
// created stays as it is, but `default` gets the source's restrictions at the end (cmd/store/default_user.h).
#pragma once

#include "cmd/store/default_user.h"
#include "cmd/store/import/job.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

using UserLines = std::vector<std::string>;  // Lines in the form of ACL LIST.

// Fails with kInvalid. The error message has the number of the line, but not its text.
Result<UserLines> read_acl_file(const std::string& path);

// A user that the cluster refuses is no error, but is in the account. The functions suspend, and may be repeated.
class UserCopier {
 public:
  // If `given` is set, these users are copied instead of the source's.
  UserCopier(Account& account, std::optional<UserLines> given) : account_(account), given_(std::move(given)) {}

  Result<void> copy(Target& target, const Source& source, const std::vector<env::Address>& masters);
  Result<void> copy_given(Target& target) { return copy_lines(target, given_.value_or(UserLines())); }
  // Call it last, because the cluster may refuse the import's commands afterwards.
  Result<void> restrict_default(Target& target);

 private:
  Result<DefaultUserPlan> plan_default(Target& target) const;
  Result<void> copy_lines(Target& target, const UserLines& lines);
  Result<void> set_user(Target& target, const std::string& name, std::span<const std::string> source_rules);

  Account& account_;
  std::optional<UserLines> given_;
  std::optional<std::vector<std::string>> default_rules_;  // The source's rules, until restrict_default().
  bool has_listed_others_ = false;
  std::map<std::string, std::string> handled_;  // the last line of each user
};

}  // namespace mneme::cmd::importing
