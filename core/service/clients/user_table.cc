#include "core/service/clients/user_table.h"

#include <algorithm>

namespace mneme::node {

acl::User stored_user(const shard::Users& users, std::string_view name) {
  const bool is_default = name == acl::kDefaultUser;
  acl::User blank{.name = std::string(name)};
  std::string_view rules = is_default ? acl::kDefaultRules : "";
  if (const shard::StoredUser* stored = users.find(name)) {
    rules = stored->rules;
    if (!is_default) blank.created = stored->created;
  }
  return blank.with_rules(acl::split_rules(rules), nullptr).value_or(blank);  // unreadable rules allow nothing
}

UserTable::UserTable(const Config& config, const shard::Map& map)
    : unlocks_default_(config.unlock_default),
      own_password_(config.password),
      is_seeding_(!own_password_.empty() && !unlocks_default_) {
  load(map);
}

void UserTable::load(const shard::Map& map) {
  const shard::Users& users = map.users();
  ByName loaded;
  for (const auto& user : users.all) {
    const shard::StoredUser* old = stored_.find(user->name);
    loaded[user->name] = old != nullptr && *old == *user
                             ? find(user->name)
                             : std::make_shared<const acl::User>(stored_user(users, user->name));
  }
  users_ = std::move(loaded);
  stored_ = users;
  cluster_has_passwords_ = map.settings().has_passwords;
  load_default();
}

void UserTable::end_seeding() {
  is_seeding_ = false;
  load_default();
}

bool UserTable::has_password(std::string_view password) const {
  return !password.empty() &&
         std::ranges::count(find(acl::kDefaultUser)->credentials.hashes, acl::hash_password(password)) > 0;
}

bool UserTable::ignores_own_password() const {
  // A cluster that has only named users turns `default` off, but its nodes still need the password flag to listen
  // beyond loopback.
  return !own_password_.empty() && !has_password(own_password_) && find(acl::kDefaultUser)->credentials.is_enabled;
}

std::string UserTable::shown_password() const {
  if (!find(acl::kDefaultUser)->credentials.needs_password) return {};
  if (has_password(remembered_password_)) return remembered_password_;
  return has_password(own_password_) ? own_password_ : std::string(kUnknownPassword);
}

void UserTable::load_default() {
  acl::User user = stored_user(unlocks_default_ ? shard::Users() : stored_, acl::kDefaultUser);
  const bool adds_own =
      unlocks_default_ || !cluster_has_passwords_ || (is_seeding_ && !user.credentials.needs_password);
  if (adds_own && !own_password_.empty()) user.credentials.add(acl::hash_password(own_password_));
  is_open_ = user.credentials.accept("");
  users_[std::string(acl::kDefaultUser)] = std::make_shared<const acl::User>(std::move(user));
}

SharedUser UserTable::find(std::string_view name) const {
  const auto found = users_.find(name);
  return found != users_.end() ? found->second : nullptr;
}

}  // namespace mneme::node
