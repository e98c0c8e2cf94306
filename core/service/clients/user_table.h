// The users of this node's shard map, parsed.
//
// The user `default` always exists, and its passwords are those of the cluster. The password of the node's own flags is
// added to them in three cases only:
//   - the cluster has none, until this node has given it its own (core/service/admin/access/password.h);
//   - the cluster is from before version 6, and has not taken over the passwords of its nodes yet;
//   - with Config::unlock_default, which also ignores the stored rules.
#pragma once

#include <map>
#include <memory>

#include "core/cluster/config.h"
#include "core/service/clients/user.h"
#include "core/shard/map.h"

namespace mneme::node {

inline constexpr std::string_view kUnknownPassword = "(hidden)";

using SharedUser = std::shared_ptr<const acl::User>;

// The user as the cluster has it, without a node's settings; a new one if the cluster has none with that name.
[[nodiscard]] acl::User stored_user(const shard::Users& users, std::string_view name);

class UserTable {
 public:
  using ByName = std::map<std::string, SharedUser, std::less<>>;

  UserTable(const Config& config, const shard::Map& map);

  // After these two, call review_logins() (logins.h). Only `default` and the users that have changed get new objects.
  void load(const shard::Map& map);
  void end_seeding();

  // True from the start of a node with a password, until the cluster is known to have one.
  bool is_seeding() const { return is_seeding_; }
  // True if the node was started with a password that the cluster does not accept.
  bool ignores_own_password() const;
  // Returns the password for CONFIG GET, or an empty string if none is needed. The cluster stores only hashes, so the
  // result is kUnknownPassword unless the password is that of the node's flags or of remember_password().
  std::string shown_password() const;
  void remember_password(std::string password) { remembered_password_ = std::move(password); }

  uint64_t revision() const { return stored_.revision; }
  const ByName& all() const { return users_; }
  SharedUser find(std::string_view name) const;  // Returns null for an unknown user.
  bool is_open() const { return is_open_; }      // True if clients need not log in.

 private:
  void load_default();

  bool has_password(std::string_view password) const;

  const bool unlocks_default_;
  const std::string own_password_;  // empty: none
  std::string remembered_password_;
  bool is_seeding_;
  bool cluster_has_passwords_ = false;  // shard::Settings::has_passwords, as of `stored_`
  shard::Users stored_;
  ByName users_;
  bool is_open_ = false;
};

}  // namespace mneme::node
