#include "core/service/clients/user_table.h"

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

UserTable::UserTable(const Config& config, const shard::Users& users)
    : unlocks_default_(config.unlock_default), password_(config.password) {
  load(users);
}

void UserTable::load(const shard::Users& users) {
  ByName loaded;
  for (const auto& user : users.all) {
    const shard::StoredUser* old = stored_.find(user->name);
    loaded[user->name] = old != nullptr && *old == *user
                             ? find(user->name)
                             : std::make_shared<const acl::User>(stored_user(users, user->name));
  }
  users_ = std::move(loaded);
  stored_ = users;
  load_default();
}

void UserTable::set_password(std::string password) {
  password_ = std::move(password);
  load_default();
}

void UserTable::load_default() {
  acl::User user = stored_user(unlocks_default_ ? shard::Users() : stored_, acl::kDefaultUser);
  if (!password_.empty()) user.credentials.add(acl::hash_password(password_));
  is_open_ = user.credentials.accept("");
  users_[std::string(acl::kDefaultUser)] = std::make_shared<const acl::User>(std::move(user));
}

SharedUser UserTable::find(std::string_view name) const {
  const auto found = users_.find(name);
  return found != users_.end() ? found->second : nullptr;
}

}  // namespace mneme::node
