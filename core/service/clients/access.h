// The state about users that a node and each of its connections keep. core/service/admin/access has the functions.
#pragma once

#include "core/base/alarm.h"
#include "core/cluster/map_cache.h"
#include "core/service/clients/denial_log.h"
#include "core/service/clients/user_table.h"

namespace mneme::node {

// Small enough that AUTH fits into what a client may send before it has logged in.
inline constexpr size_t kMaxPasswordBytes = limits::kMaxUnauthenticatedBytes / 2;
inline constexpr std::string_view kNotAuthenticated = "NOAUTH Authentication required.";
inline constexpr std::string_view kWrongPassword = "WRONGPASS invalid username-password pair or user is disabled.";

struct Login {
  SharedUser user;                 // set for every client in the ClientTable
  bool is_accepted = false;        // The client has given a password, or connected while none was needed.
  std::string password_hash;       // Empty if the client has given no password.
  bool is_changing_users = false;  // True during ACL SETUSER or DELUSER, whose reply must still be sent.
  // The rules that this command proposes for the client's own user. They do not end this login.
  std::string proposed_rules;
};

struct Access {
  Access(Env& env, const Config& config, const MapCache& map)
      : users(config, map.map()), map_version_at_start(map.version()), updated(env.scheduler) {}

  UserTable users;
  const uint64_t map_version_at_start;
  bool has_started = false;  // the wait for newer users after the node's start is over
  fiber::Condition updated;  // wakes wait_for_users()
  DenialLog denials;
  Alarm refused_logins;
};

}  // namespace mneme::node
