// Changes, encodes and decodes the users of the shard map.
#include "core/shard/users.h"

#include <fmt/format.h>

#include "core/shard/codec.h"
#include "core/shard/map.h"

namespace mneme::shard {

namespace {

auto place_of_user(auto& users, std::string_view name) {
  return std::ranges::lower_bound(users.all, name, {},
                                  [](const Shared<StoredUser>& user) { return std::string_view(user->name); });
}

}  // namespace

const StoredUser* Users::find(std::string_view name) const {
  const auto place = place_of_user(*this, name);
  return place != all.end() && (*place)->name == name ? &**place : nullptr;
}

Result<Users> Map::changed_users(const ChangeUsers& command) const {
  if (!rules().users)
    return fail(ErrorCode::kRefused, fmt::format("users need cluster version {}", first_version_with(&Rules::users)));
  if (command.revision != users_->revision)
    return fail(ErrorCode::kRefused, "the users were changed at the same time; try again");
  Users next{users_->revision + 1, users_->all};
  for (const auto& [name, rules] : command.edits) {
    const StoredUser* old = next.find(name);
    StoredUser user{name, rules, old != nullptr ? old->created : next.revision};
    if (old != nullptr) next.all.erase(place_of_user(next, name));
    if (!rules.empty()) next.all.emplace(place_of_user(next, name), std::move(user));
  }
  size_t bytes = 0;
  for (const auto& user : next.all) bytes += user->name.size() + user->rules.size();
  if (next.all.size() > limits::kMaxUsers || bytes > limits::kMaxAllUsersBytes)
    return fail(ErrorCode::kTooLarge, fmt::format("a cluster has at most {} users with {} bytes of rules; delete some",
                                                  limits::kMaxUsers, limits::kMaxAllUsersBytes));
  return next;
}

Result<Answer> Map::on(const ChangeUsers& command) {
  Users next = TRY(changed_users(command));
  if (next.all == users_->all) return Answer{};
  users_ = Shared(std::move(next));
  ++version_;
  return Answer{};
}

// The users get a new revision even if none changes, so that every node loads them again without its own password.
Result<Answer> Map::on(const TakePasswords& command) {
  if (!rules().cluster_password)
    return fail(ErrorCode::kRefused,
                fmt::format("a password of the cluster needs cluster version {}; upgrade all nodes",
                            first_version_with(&Rules::cluster_password)));
  if (settings_.has_passwords) return on(command.change);
  users_ = Shared(TRY(changed_users(command.change)));
  settings_.has_passwords = true;
  ++settings_.revision;
  ++version_;
  return Answer{};
}

void put_users(Encoder& c, const Users& users) {
  c.number(users.revision);
  c.number(static_cast<uint32_t>(users.all.size()));
  for (const auto& user : users.all) fields(c, *user);
}

Users take_users(Decoder& c, const Users& before) {
  Users users;
  c.number(users.revision);
  if (c.ok() && users.revision <= before.revision) c.refuse(ErrorCode::kCorrupt, "the users have an old revision");
  sorted_list<StoredUser>(
      c, limits::kMaxUsers, "users", [](const StoredUser& user) { return user.name; },
      [&](const std::string& name, StoredUser user) {
        const auto old = place_of_user(before, name);
        if (old != before.all.end() && **old == user)
          users.all.push_back(*old);
        else
          users.all.emplace_back(std::move(user));
      });
  return users;
}

}  // namespace mneme::shard
