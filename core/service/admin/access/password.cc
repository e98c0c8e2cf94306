#include "core/service/admin/access/password.h"

#include <algorithm>

#include "core/base/text.h"
#include "core/service/admin/access/logins.h"

namespace mneme::node {

namespace {

using DefaultEdits = std::vector<shard::UserEdit>;

acl::Credentials stored_credentials(const shard::Users& users) {
  return stored_user(users, acl::kDefaultUser).credentials;
}

// `hash` may be empty.
DefaultEdits with_further_password(const shard::Users& users, const std::string& hash) {
  if (hash.empty()) return {};
  acl::User user = stored_user(users, acl::kDefaultUser);
  user.credentials.add(hash);
  return {{user.name, user.text()}};
}

}  // namespace

Passwords effect_on_passwords(std::string_view user, kv::Args rules) {
  const auto drops_passwords = [](std::string_view rule) {
    return equals_ignoring_case(rule, "resetpass") || equals_ignoring_case(rule, "nopass") ||
           equals_ignoring_case(rule, "reset");
  };
  const bool replaces = user == acl::kDefaultUser && std::ranges::any_of(rules, drops_passwords);
  return replaces ? Passwords::kReplaced : Passwords::kKept;
}

Result<void> replace_password(Clients& clients, Reconciler& reconciler, Client& client, const std::string& password) {
  const LocalNode& local = clients.local;
  if (!local.ready) return fail(ErrorCode::kUnavailable, "the node is starting");
  const auto edit = [&](const shard::Users& users) {
    acl::User user = stored_user(users, acl::kDefaultUser);
    user.credentials.hashes.clear();
    user.credentials.needs_password = false;
    if (!password.empty()) user.credentials.add(acl::hash_password(password));
    return DefaultEdits{{user.name, user.text()}};
  };
  TRY(change_users_for(clients, reconciler, client, edit, Passwords::kReplaced));
  clients.access.users.remember_password(password);
  env::log(local.env.trace, env::Level::kNotice, "client", "{} has {} the cluster's password",
           env::to_string(client.stream->peer()), password.empty() ? "removed" : "set");
  return {};
}

void seed_password(Clients& clients, Reconciler& reconciler) {
  const LocalNode& local = clients.local;
  UserTable& table = clients.access.users;
  if (!table.is_seeding()) return;
  const auto edit = [&](const shard::Users& users) {
    return !table.is_seeding() || stored_credentials(users).needs_password
               ? DefaultEdits()
               : with_further_password(users, acl::hash_password(local.config.password));
  };
  for (;;) {
    clients.access.updated.wait_until([&] { return knows_users(clients); });
    const auto map = local.map.shared();
    if (!table.is_seeding() || !map->settings().has_passwords || stored_credentials(map->users()).needs_password) break;
    (void)change_users(clients, reconciler, edit, Passwords::kKept);
    local.map.wait_for_change(map->version(), local.env.clock.now() + local.config.heartbeat_interval);
  }
  table.end_seeding();
  review_logins(clients);
  clients.access.updated.notify_all();
  if (table.ignores_own_password())
    env::log(local.env.trace, env::Level::kWarn, "node",
             "the cluster has another password than this node was started with, so clients must give that one");
}

Result<void> adopt_password(Clients& clients, Reconciler& reconciler, const std::string& hash) {
  const auto edit = [&](const shard::Users& users) {
    // An operator who has set a password meanwhile has replaced those of the nodes.
    return clients.local.map.map().settings().has_passwords ? DefaultEdits() : with_further_password(users, hash);
  };
  return change_users(clients, reconciler, edit, Passwords::kReplaced);
}

}  // namespace mneme::node
