// Recognises a redis.conf or valkey.conf that was given in place of a TOML file.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace mneme::cmd {

// Returns a message that lists the node options equivalent to the file's directives, and the names of all other
// directives. The message shows no password. Returns nullopt if `text` is not a redis.conf.
std::optional<std::string> explain_redis_conf(std::string_view text);

// Returns what to do in place of a directive, such as "write --max-memory" for "maxmemory". Returns an empty string if
// there is no simple advice.
std::string advice_on_directive(std::string_view name);

}  // namespace mneme::cmd
