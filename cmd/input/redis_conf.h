// Recognises a redis.conf or valkey.conf that was given in place of a TOML file.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace mneme::cmd {

// A sentence with the options of a node that stand for its directives, and with the names of all other directives. It
// shows no password. Nothing: `text` is no such file.
std::optional<std::string> explain_redis_conf(std::string_view text);

// What to do in place of a directive, such as "write --max-memory" for "maxmemory". Empty: there is no simple advice.
std::string advice_on_directive(std::string_view name);

}  // namespace mneme::cmd
