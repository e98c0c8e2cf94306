// Parses the address of a Redis server: redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE].
//
// The scheme may be missing, or be valkey://. rediss:// and valkeys:// ask for TLS. In the user and the password, %HH
// is one byte. The last '@' ends the password, so only '%' needs an escape in it.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/env/network.h"

namespace mneme::cmd {

struct RedisUrl {
  env::Address address;
  bool uses_tls = false;
  std::string user;  // empty: the default user
  std::string password;
  std::optional<uint32_t> database;
};

// Fails with kInvalid. The error message shows no part of `text`, because after a typing mistake any part may be the
// password.
Result<RedisUrl> parse_redis_url(std::string_view text);

// Replaces the user and password of URLs in an error message by "...".
std::string without_url_logins(std::string message);

}  // namespace mneme::cmd
