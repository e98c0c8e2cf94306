#include "core/service/admin/config/ignored.h"

#include <utility>

#include "core/service/admin/config/commands.h"
#include "core/service/admin/server.h"

namespace mneme::node {

namespace {

struct IgnoredSetting {
  std::string_view name;
  std::string_view initial;
  std::string_view old_name = {};  // of Redis 6
};

constexpr IgnoredSetting kIgnoredSettings[] = {
    {"busy-reply-threshold", "5000", "lua-time-limit"},
    {"hash-max-listpack-entries", "128", "hash-max-ziplist-entries"},
    {"hash-max-listpack-value", "64", "hash-max-ziplist-value"},
    {"hll-sparse-max-bytes", "3000"},
    {"hz", "10"},
    {"lazyfree-lazy-eviction", "yes"},
    {"lazyfree-lazy-expire", "yes"},
    {"lazyfree-lazy-server-del", "yes"},
    {"lazyfree-lazy-user-del", "yes"},
    {"lazyfree-lazy-user-flush", "yes"},
    {"list-compress-depth", "0"},
    {"list-max-listpack-size", "-2", "list-max-ziplist-size"},
    {"min-string-size-avoid-copy-reply", "16384"},
    {"rdb-version-check", "relaxed"},
    {"sanitize-dump-payload", "yes"},
    {"save", ""},
    {"set-max-intset-entries", "512"},
    {"set-max-listpack-entries", "128"},
    {"set-max-listpack-value", "64"},
    {"stream-node-max-bytes", "4096"},
    {"stream-node-max-entries", "100"},
    {"zset-max-listpack-entries", "128", "zset-max-ziplist-entries"},
    {"zset-max-listpack-value", "64", "zset-max-ziplist-value"},
};

template <size_t at>
std::string get_ignored(const Server& server) {
  const auto changed = server.ignored_settings.find(kIgnoredSettings[at].name);
  return changed != server.ignored_settings.end() ? changed->second : std::string(kIgnoredSettings[at].initial);
}

template <size_t at>
std::optional<std::string> set_ignored(std::string_view value, LiveSettings& next) {
  constexpr size_t kMostBytes = 64;
  if (value.size() > kMostBytes) return "the value is too long";
  next.ignored[kIgnoredSettings[at].name] = value;
  return std::nullopt;
}

}  // namespace

std::vector<options::Setting> ignored_settings() {
  return []<size_t... at>(std::index_sequence<at...>) {
    std::vector<options::Setting> all{{kIgnoredSettings[at].name, get_ignored<at>, set_ignored<at>}...,
                                      {kIgnoredSettings[at].old_name, get_ignored<at>, set_ignored<at>}...};
    std::erase_if(all, [](const options::Setting& one) { return one.name.empty(); });
    return all;
  }
  (std::make_index_sequence<std::size(kIgnoredSettings)>());
}

}  // namespace mneme::node
