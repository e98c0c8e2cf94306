#include "cmd/input/redis_conf.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iomanip>
#include <map>
#include <set>
#include <sstream>

#include "cmd/input/text_file.h"
#include "cmd/input/values.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

struct Directive {
  std::string_view name;
  std::string_view option;  // Empty if no option takes the same value.
  std::string_view remark;  // Shown if the directive is not carried over.
};

constexpr std::string_view kUsersRemark = "`mneme import` copies the users";
constexpr std::string_view kDurableRemark = "every write is durable without options";
constexpr std::string_view kReplicasRemark = "for replicas, give --cluster";

// Any of these marks a file as a redis.conf.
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
    {"unixsocketperm", "unixsocketperm", "choose 600, 660 or 666"},
    {"tls-cert-file", "tls-cert"},
    {"tls-key-file", "tls-key"},
    {"tls-ca-cert-file", "tls-ca"},
    {"availability-zone", "rack"},
    {"tls-auth-clients", "", "with TLS, --tls-client-certs demands a certificate of every client"},
    {"include", "", "no other file was read, so join the files and try again"},
    {"rename-command", "", "all commands keep their names; forbid them with ACL SETUSER"},
    {"requirepass", "", "give --password-file"},
    {"aclfile", "", kUsersRemark},
    {"user", "", kUsersRemark},
    {"save", "", kDurableRemark},
    {"appendonly", "", kDurableRemark},
    {"maxmemory-policy", "", "--maxmemory-policy and --max-data make the cluster evict keys"},
    {"replicaof", "", kReplicasRemark},
    {"slaveof", "", kReplicasRemark},
    {"cluster-enabled", "", kReplicasRemark},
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

std::string in_lower_case(std::string word) {
  std::ranges::transform(word, word.begin(), to_lower);
  return word;
}

// Splits a line into words, up to a comment. Backslashes stay.
std::vector<std::string> words_of_directive(std::string_view line) {
  std::vector<std::string> words;
  for (std::istringstream in{std::string(line)}; (in >> std::ws).good() && in.peek() != '#';)
    in >> std::quoted(words.emplace_back(), in.peek() == '\'' ? '\'' : '"', '\n');
  return words;
}

// Translates directives into options. A directive leaves left_ only when it has been handled, so none is dropped
// silently.
class ConfTranslation {
 public:
  // As in Redis, the last line with a name counts.
  void add(const std::string& name, std::vector<std::string> values) {
    if (name == "bind") addresses_.insert(values.begin(), values.end());
    left_[name] = std::move(values);
  }

  std::string description() && {
    translate_ports();
    if (const auto folder = take("dir")) add_option("data", (folder->empty() ? "." : *folder) + "/mneme-data");
    for (const Directive& directive : kDirectives)
      if (!directive.option.empty() && (uses_tls_ || !directive.name.starts_with("tls-"))) translate(directive);
    if (uses_tls_) translate_client_certificates();
    for (const Directive& directive : kDirectives)
      if (!directive.remark.empty() && left_.erase(std::string(directive.name)) > 0)
        omitted_.push_back(fmt::format("{} ({})", directive.name, directive.remark));
    for (const auto& [name, values] : left_) omitted_.push_back(name);
    return fmt::format("this is a redis.conf, not TOML; {}{}{}",
                       options_.empty() ? "it has no equivalent options"
                                        : fmt::format("the equivalent options are `{}`", fmt::join(options_, " ")),
                       omitted_.empty() ? "" : "; not carried over: ", fmt::join(omitted_, ", "));
  }

 private:
  // Returns nullopt if the directive is absent, has several values, or contains an escape.
  std::optional<std::string> value_of(const std::string& name) const {
    const auto found = left_.find(name);
    if (found == left_.end() || found->second.size() != 1 || found->second[0].contains('\\')) return std::nullopt;
    return found->second[0];
  }

  std::optional<std::string> take(const std::string& name) {
    std::optional<std::string> value = value_of(name);
    if (value) left_.erase(name);
    return value;
  }

  void add_option(std::string_view option, const std::string& value) {
    options_.push_back(fmt::format("--{} {}", option, as_shell_word(value)));
  }

  void translate_ports() {
    const std::string plain = take("port").value_or("6379");
    const std::string secure = take("tls-port").value_or("0");
    uses_tls_ = secure != "0";
    if (!uses_tls_ && plain == "0")
      omitted_.emplace_back("port 0 (a node always listens on TCP, by default on 127.0.0.1:6399)");
    else
      add_option("listen", take_host() + ":" + (uses_tls_ ? secure : plain));
    if (uses_tls_ && plain != "0")
      omitted_.push_back(
          fmt::format("port {} (a node has one port; --tls-mode prefer admits plain clients there)", plain));
  }

  std::string take_host() {
    const auto bind = left_.extract("bind");
    if (!bind || bind.mapped().empty()) {
      omitted_.emplace_back("the default of bind (for all interfaces, listen on 0.0.0.0)");
      return "127.0.0.1";
    }
    std::string host = bind.mapped().front();
    addresses_.erase(host);
    if (!addresses_.empty())
      omitted_.push_back(
          fmt::format("bind {} (a node listens on one address, or on all with 0.0.0.0)", fmt::join(addresses_, " ")));
    if (host.starts_with('-')) host.erase(0, 1);  // the address may be absent
    return host == "*" ? "0.0.0.0" : host == "::*" ? "[::]" : host.contains(':') ? "[" + host + "]" : host;
  }

  void translate(const Directive& directive) {
    const std::string name(directive.name);
    std::optional<std::string> value = value_of(name);
    if (!value) return;
    if (name == "unixsocketperm") {
      constexpr std::string_view kModes[] = {"600", "660", "666", "700", "770", "777"};
      value = without_leading_zeros(*value);
      if (std::ranges::count(kModes, *value) == 0) return;
    }
    if (name == "maxmemory" && value == "0") return;  // the default budget is better, and limits only the cache
    if (name == "maxmemory" && is_bare_number(*value)) *value += 'b';  // The option would read a bare number as MiB.
    left_.erase(name);
    if (!value->empty() && (name != "timeout" || value != "0")) add_option(directive.option, *value);
  }

  // Redis demands client certificates by default.
  void translate_client_certificates() {
    const std::string demand = in_lower_case(value_of("tls-auth-clients").value_or("yes"));
    if (demand == "yes") options_.emplace_back("--tls-client-certs");
    if (demand == "yes" || demand == "no") take("tls-auth-clients");
  }

  std::map<std::string, std::vector<std::string>> left_;  // the values of each directive that has no option yet
  std::set<std::string> addresses_;                       // The addresses from all `bind` lines.
  bool uses_tls_ = false;
  std::vector<std::string> options_;
  std::vector<std::string> omitted_;
};

}  // namespace

std::optional<std::string> explain_redis_conf(std::string_view text) {
  ConfTranslation translation;
  bool is_recognised = false;
  size_t number = 0;
  for (const std::string_view line : lines_of(text)) {
    ++number;
    const std::vector<std::string> words = words_of_directive(line);
    if (words.empty()) continue;
    if (words[0].contains('=') || (words.size() > 1 && words[1].starts_with('=')))
      return std::nullopt;  // TOML with a mistake
    const std::string name = in_lower_case(words[0]);
    const bool is_known = std::ranges::count(kDirectives, name, &Directive::name) != 0;
    is_recognised |= is_known;
    // A malformed line may be the rest of a password.
    const bool is_directive =
        is_known || (words.size() > 1 && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz-_.") == std::string::npos);
    translation.add(is_directive ? name : fmt::format("line {}", number), {words.begin() + 1, words.end()});
  }
  if (!is_recognised) return std::nullopt;
  return std::move(translation).description();
}

std::string advice_on_directive(std::string_view name) {
  const auto* found = std::ranges::find(kDirectives, name, &Directive::name);
  if (found == std::end(kDirectives)) return "";
  return found->option.empty() ? std::string(found->remark) : fmt::format("write --{}", found->option);
}

}  // namespace mneme::cmd
