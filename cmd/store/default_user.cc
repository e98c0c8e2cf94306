#include "cmd/store/default_user.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/base/text.h"
#include "core/service/admin/commands.h"
#include "core/service/clients/user.h"

namespace mneme::cmd {

namespace {

// Redis 6.0 has no rules for channels, and allows them all.
Result<acl::User> parse_default_user(std::span<const std::string_view> rules) {
  const auto is_about_channels = [](std::string_view rule) {
    return rule.starts_with('&') || equals_ignoring_case(rule, "allchannels") ||
           equals_ignoring_case(rule, "resetchannels");
  };
  std::vector<std::string_view> all(rules.begin(), rules.end());
  if (std::ranges::none_of(rules, is_about_channels)) all.emplace_back("allchannels");
  return acl::User{.name = std::string(acl::kDefaultUser)}.with_rules(all, nullptr);
}

bool is_administrator(const acl::User& user) {
  const std::vector<std::string_view> command{"ACL", "SETUSER", "anyone"};
  std::string ignored;
  const bool can_log_in =
      user.credentials.is_enabled && (!user.credentials.needs_password || !user.credentials.hashes.empty());
  return can_log_in && !user.permissions.check(*node::commands().check(command, ignored), command);
}

struct ClusterUsers {
  acl::User default_user;
  bool has_named_administrator = false;
};

Result<ClusterUsers> parse_cluster_users(const protocol::Reply& list) {
  ClusterUsers users;
  for (const protocol::Reply& line : list.elements) {
    const std::vector<std::string_view> words = acl::split_rules(line.text);  // "user", the name, the rules
    if (words.size() < 2) return fail(ErrorCode::kCorrupt, "the reply to ACL LIST is malformed");
    acl::User user = TRY(acl::User{.name = std::string(words[1])}.with_rules(std::span(words).subspan(2), nullptr));
    if (user.name == acl::kDefaultUser)
      users.default_user = std::move(user);
    else
      users.has_named_administrator |= is_administrator(user);
  }
  return users;
}

// The rules for ACL SETUSER, and their descriptions for the report.
struct Tightening {
  std::vector<std::string> rules;
  std::vector<std::string_view> changes;
  std::string refused;
};

constexpr std::string_view kNoOtherAdministrator =
    "and no other user of the cluster could then change users; create one with +@all, and restrict 'default' with "
    "ACL SETUSER";

void tighten_permissions(const acl::User& source, const ClusterUsers& cluster, Tightening& out) {
  const acl::User& present = cluster.default_user;
  if (!source.is_restricted() || source.permissions == present.permissions) return;
  acl::User changed = present;
  changed.permissions = source.permissions;
  if (present.is_restricted()) {
    out.refused =
        "the user 'default' has other restrictions in the source than in the cluster, and keeps the cluster's; "
        "combine both with ACL SETUSER";
  } else if (!cluster.has_named_administrator && !is_administrator(changed)) {
    out.refused = fmt::format("the user 'default' is restricted in the source, {}", kNoOtherAdministrator);
  } else {
    out.rules.insert(out.rules.end(), {"resetkeys", "resetchannels", "-@all", "clearselectors"});
    for (const std::string_view rule : acl::split_rules(source.restrictions)) out.rules.emplace_back(rule);
    out.changes.emplace_back("has restricted permissions");
  }
}

Tightening plan_tightening(const acl::User& source, const ClusterUsers& cluster) {
  Tightening out;
  const acl::Credentials& present = cluster.default_user.credentials;
  if (!present.is_enabled) return out;
  // Without any password, a user that needs one is as good as off.
  if (!source.credentials.is_enabled || (source.credentials.needs_password && source.credentials.hashes.empty())) {
    if (cluster.has_named_administrator) return {.rules = {"off"}, .changes = {"is turned off"}};
    out.refused = fmt::format("the user 'default' is turned off in the source, {}", kNoOtherAdministrator);
  } else {
    tighten_permissions(source, cluster, out);
  }
  if (!present.needs_password && !source.credentials.hashes.empty()) {
    for (const std::string& hash : source.credentials.hashes) out.rules.push_back("#" + hash);
    out.changes.emplace_back("needs a password");
  }
  return out;
}

}  // namespace

Result<DefaultUserPlan> plan_default_user(std::span<const std::string_view> rules, const ListUsers& list_users) {
  const Result<acl::User> source = parse_default_user(rules);
  if (!source)  // the error repeats the rule, which may be a password
    return DefaultUserPlan{.refusal =
                               "the source's rules for the user 'default' cannot be read; set them with ACL SETUSER"};
  if (source->credentials.accept("") && !source->is_restricted()) return DefaultUserPlan{};
  const protocol::Reply list = TRY(list_users());
  Tightening tightening = plan_tightening(*source, TRY(parse_cluster_users(list)));
  DefaultUserPlan plan{.refusal = std::move(tightening.refused)};
  if (tightening.rules.empty()) return plan;
  plan.command = {"ACL", "SETUSER", std::string(acl::kDefaultUser)};
  plan.command.insert(plan.command.end(), tightening.rules.begin(), tightening.rules.end());
  plan.effect = fmt::format("the user 'default' {}, as in the source", fmt::join(tightening.changes, " and "));
  return plan;
}

}  // namespace mneme::cmd
