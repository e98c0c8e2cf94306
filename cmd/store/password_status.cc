#include "cmd/store/password_status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace mneme::cmd {

namespace {

// Such as "n1, n3".
std::string nodes_whose_password_is(const Survey& all, std::string_view state) {
  std::vector<std::string> names;
  for (const auto& [id, own] : all.nodes)
    if (own.value("password", "") == state) names.push_back(fmt::format("n{}", id));
  return fmt::to_string(fmt::join(names, ", "));
}

}  // namespace

std::vector<std::string> password_troubles(const Survey& all) {
  std::vector<std::string> out;
  if (const std::string nodes = nodes_whose_password_is(all, "ignored"); !nodes.empty())
    out.push_back(
        fmt::format("the password in the flags of {} is not the cluster's, so it does not work; put the cluster's "
                    "into --password-file and restart, or change the cluster's with CONFIG SET requirepass",
                    nodes));
  if (!nodes_whose_password_is(all, "own").empty())
    out.emplace_back(
        "since the upgrade, each node still has its own password, because these differ or a node has not answered; "
        "give the cluster one with CONFIG SET requirepass");
  if (const std::string nodes = nodes_whose_password_is(all, "unlocked"); !nodes.empty())
    out.push_back(fmt::format(
        "--unlock-default bypasses the cluster's password on {}; repair the users, then restart without it", nodes));
  return out;
}

}  // namespace mneme::cmd
