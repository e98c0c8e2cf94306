#include "cmd/input/redis_conf.h"

#include <fmt/format.h>

#include <algorithm>
#include <iomanip>
#include <map>
#include <sstream>

#include "cmd/input/text_file.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

struct Directive {
  std::string_view name;
  std::string_view option;  // empty: there is none with the same value
  std::string_view remark;
};

constexpr Directive kDirectives[] = {
    {"bind"},
    {"port"},
    {"tls-port"},
    {"daemonize"},
    {"protected-mode"},
    {"dir"},
    {"maxmemory", "max-memory"},
    {"maxclients", "max-clients"},
    {"timeout", "idle-timeout"},
    {"notify-keyspace-events", "notify-keyspace-events"},
    {"unixsocket", "unixsocket"},
    {"unixsocketperm", "unixsocketperm"},
    {"tls-cert-file", "tls-cert"},
    {"tls-key-file", "tls-key"},
    {"tls-ca-cert-file", "tls-ca"},
    {"availability-zone", "rack"},
    {"requirepass", "", "for requirepass, give --password-file"},
    {"aclfile", "", "`mneme import` copies the users"},
    {"user", "", "`mneme import` copies the users"},
    {"save", "", "every write is durable without options"},
    {"appendonly", "", "every write is durable without options"},
    {"maxmemory-policy", "", "no key is evicted"},
    {"replicaof", "", "for replicas, give --cluster"},
    {"cluster-enabled", "", "for replicas, give --cluster"},
    {"loadmodule", "", "there are no modules"},
};

std::string as_shell_word(const std::string& word) {
  const auto is_plain = [](char c) {
    return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z') || std::string_view("/.:_-").contains(c);
  };
  if (std::ranges::all_of(word, is_plain)) return word;
  std::string quoted = "'";
  for (const char c : word) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

}  // namespace

std::optional<std::string> explain_redis_conf(std::string_view text) {
  std::map<std::string, std::string, std::less<>> values;  // the first of each known directive
  for (const std::string_view line : lines_of(text)) {
    std::string name;
    std::string value;
    std::istringstream(std::string(line)) >> name >> std::quoted(value);
    if (name.starts_with('#')) continue;
    if (name.contains('=') || value.starts_with('=')) return std::nullopt;  // TOML with a mistake
    std::ranges::transform(name, name.begin(), to_lower);
    if (std::ranges::count(kDirectives, name, &Directive::name) != 0) values[name] = value;
  }
  if (values.empty()) return std::nullopt;
  const auto value_or = [&](std::string_view name, const std::string& otherwise) {
    const auto found = values.find(name);
    return found == values.end() || found->second.empty() || found->second == "0" ? otherwise : found->second;
  };
  const std::string bound = value_or("bind", "127.0.0.1");
  const std::string host = bound == "*" ? "0.0.0.0" : bound.contains(':') ? "[" + bound + "]" : bound;
  std::string options = "--listen " + as_shell_word(host + ":" + value_or("tls-port", value_or("port", "6379")));
  if (values.contains("dir")) options += " --data " + as_shell_word(value_or("dir", ".") + "/mneme-data");
  std::string remarks;
  for (const auto& [name, option, remark] : kDirectives) {
    std::string value = value_or(name, "");
    if (name == "maxmemory" && !value.empty() && is_digit(value.back())) value += 'b';  // otherwise MiB
    if (!option.empty() && !value.empty()) options += fmt::format(" --{} {}", option, as_shell_word(value));
    if (values.contains(name) && !remarks.contains(remark)) remarks += fmt::format("; {}", remark);
  }
  return fmt::format("this is a redis.conf, not TOML; the equivalent options are `{}`{}", options, remarks);
}

}  // namespace mneme::cmd
