// Carries the restrictions of the user `default` from the source of an import or restore into the cluster.
//
// This is the last step of either tool, because the tool itself may work as that user. The user only ever gets more
// restricted: it is turned off, gets the source's passwords if it has none, and gets the source's permissions if it is
// unrestricted.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/protocol/reply_reader.h"

namespace mneme::cmd {

struct DefaultUserPlan {
  std::vector<std::string> command;  // ACL SETUSER with its rules; empty: nothing changes
  std::string effect;   // The command's effect, such as "the user 'default' is turned off, as in the source".
  std::string refusal;  // why a restriction is missing, and what to do; the tool then exits with 1

  bool is_needed() const { return !command.empty() || !refusal.empty(); }
};

// `rules` are the source's rules for `default`, as ACL SETUSER takes them. `list_users` returns the cluster's reply to
// ACL LIST, and is called only if the source restricts the user.
using ListUsers = std::function<Result<protocol::Reply>()>;
Result<DefaultUserPlan> plan_default_user(std::span<const std::string_view> rules, const ListUsers& list_users);

}  // namespace mneme::cmd
