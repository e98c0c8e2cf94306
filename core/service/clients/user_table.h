// The users of this node's shard map, parsed.
//
// The user `default` always exists, and the node's settings add to it: the node's own password is one of its
// passwords, and with Config::unlock_default its stored rules are ignored.
#pragma once

#include <map>
#include <memory>

#include "core/cluster/config.h"
#include "core/service/clients/user.h"
#include "core/shard/users.h"

namespace mneme::node {

using SharedUser = std::shared_ptr<const acl::User>;

// The user as the cluster has it, without a node's settings; a new one if the cluster has none with that name.
[[nodiscard]] acl::User stored_user(const shard::Users& users, std::string_view name);

class UserTable {
 public:
  using ByName = std::map<std::string, SharedUser, std::less<>>;

  UserTable(const Config& config, const shard::Users& users);

  // After these, call review_logins() (logins.h). Only `default` and the users that have changed get new objects.
  void load(const shard::Users& users);
  void set_password(std::string password);

  uint64_t revision() const { return stored_.revision; }
  const std::string& password() const { return password_; }  // the node's own; empty: none
  const ByName& all() const { return users_; }
  SharedUser find(std::string_view name) const;  // null: unknown
  bool is_open() const { return is_open_; }      // clients need not log in

 private:
  void load_default();

  const bool unlocks_default_;
  std::string password_;
  shard::Users stored_;
  ByName users_;
  bool is_open_ = false;
};

}  // namespace mneme::node
