// A user: who may log in under a name, and with which permissions.
//
//   User user = TRY(User{.name = "app"}.with_rules(split_rules("on >secret ~app:* +@read"), &commands()));
//   user.text();   // "on #2bb80d53... ~app:* resetchannels -@all +@read", which makes the same user from a new one
#pragma once

#include <string>
#include <vector>

#include "core/kv/acl/permissions.h"

namespace mneme::acl {

inline constexpr std::string_view kDefaultUser = "default";
inline constexpr std::string_view kDefaultRules = "on nopass ~* &* +@all";

// SHA-256 in lower-case hexadecimal, without a salt, so that users can be copied from Redis.
[[nodiscard]] std::string hash_password(std::string_view password);

struct Credentials {
  // `hash` is empty for a client that has given no password. The time does not depend on where hashes differ.
  bool accept(std::string_view hash) const;
  void add(std::string hash);
  bool operator==(const Credentials&) const = default;

  bool is_enabled = false;
  bool needs_password = true;
  std::vector<std::string> hashes;
};

struct User {
  // Returns a copy with the rules of ACL SETUSER applied. For `known`, see Selector::apply(). Fails with kInvalid or
  // kTooLarge, and an error message for the client.
  Result<User> with_rules(kv::Args words, const kv::CommandTable* known) const;

  std::vector<std::string_view> flags() const;
  std::string text() const;
  bool is_restricted() const { return !restrictions.empty(); }
  bool operator==(const User&) const = default;

  std::string name;
  uint64_t created = 0;  // Same as shard::StoredUser::created; 0 for the default user.
  Credentials credentials;
  std::string_view payload_flag;  // such as "sanitize-payload"; has no effect, because RESTORE checks every payload
  Permissions permissions;
  std::string restrictions = permissions.text();  // for the log entries of scripts; empty if everything is allowed
};

}  // namespace mneme::acl
