#include "core/service/admin/config/commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "core/base/text.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"
#include "core/service/admin/access/password.h"
#include "core/service/admin/commands.h"
#include "core/service/admin/config/cluster_settings.h"
#include "core/service/admin/config/ignored.h"
#include "core/service/admin/config/options.h"
#include "core/service/pattern_budget.h"

namespace mneme::node {

namespace {

// Sorted by name.
std::vector<options::Setting> listed_settings() {
  std::vector<options::Setting> all = ignored_settings();
  for (const options::Row& row : options::rows())
    if (!row.setting.name.empty()) all.push_back(row.setting);
  std::ranges::sort(all, {}, &options::Setting::name);
  return all;
}

// Puts one value into `next`, or returns the text of an error reply.
std::optional<std::string> stage_setting(Server& server, std::string_view name, std::string_view value,
                                         LiveSettings& next) {
  const auto all = listed_settings();
  const auto setting = std::ranges::find_if(all, [&](const auto& one) { return equals_ignoring_case(name, one.name); });
  if (setting == all.end()) return fmt::format("ERR Unknown option or number of arguments for CONFIG SET - '{}'", name);
  std::optional<std::string> mistake;
  if (setting->set)
    mistake = setting->set(value, next);
  else if (setting->get(server) != value)
    mistake = "can't set immutable config";
  if (mistake)
    return fmt::format("ERR CONFIG SET failed (possibly related to argument '{}') - {}", setting->name, *mistake);
  return std::nullopt;
}

LiveSettings current_settings(const Server& server) {
  return {.max_memory_bytes = server.clients.memory.limit(),
          .latency = server.monitoring.latency.settings,
          .idle_timeout_s = server.clients.idle.timeout_s(),
          .tracked_keys = server.notify.tracker.max_keys(),
          .zone = server.zone,
          .ignored = server.ignored_settings,
          .databases = server.local.map.map().settings().databases};
}

void apply_settings(Server& server, LiveSettings next) {
  server.clients.memory.set_limit(next.max_memory_bytes);
  server.monitoring.latency.settings = next.latency;
  server.clients.idle.set_timeout(next.idle_timeout_s);
  server.notify.tracker.set_max_keys(next.tracked_keys);
  server.zone = std::move(next.zone);
  server.ignored_settings = std::move(next.ignored);
}

// Changes the cluster-wide settings one after the other. After the first change, an error must not say that nothing was
// done. Suspends.
Result<void> change_cluster(Server& server, Client& client, const LiveSettings& next) {
  std::vector<std::function<Result<void>()>> changes;
  if (next.eviction) changes.emplace_back([&] { return change_eviction(server, next.eviction); });
  if (next.databases > server.local.map.map().settings().databases)
    changes.emplace_back([&] { return raise_databases(server, next.databases); });
  if (next.password)
    changes.emplace_back([&] { return replace_password(server.clients, server.reconciler, client, *next.password); });
  if (next.filter)
    changes.emplace_back([&] { return server.notify.channels.notifier.shared_filter().set_filter(*next.filter); });
  for (size_t done = 0; done < changes.size(); ++done) {
    Result<void> changed = changes[done]();
    if (!changed && done == 0) return changed;
    if (!changed)
      return fail(ErrorCode::kTimeout, "only some of the settings have changed: " + changed.error().message);
  }
  return {};
}

}  // namespace

void config_get(Server& server, Client& client, kv::Args args, std::string& out) {
  PatternBudget budget(server.local.env.tuning, client.pattern_steps);
  std::vector<options::Setting> settings = listed_settings();
  std::vector<bool> is_wanted(settings.size());
  for (const std::string_view word : args.subspan(2)) {
    std::string pattern(word);  // in lower case, like the settings
    std::ranges::transform(pattern, pattern.begin(), to_lower);
    for (size_t at = 0; at < settings.size(); ++at) {
      if (is_wanted[at] || !budget.matches(pattern, settings[at].name)) continue;
      is_wanted[at] = true;
      if (pattern == settings[at].name) settings[at].name = word;  // The reply spells the name as the client did.
    }
  }
  if (budget.is_spent()) return protocol::put_error(out, budget.error());
  protocol::put_map(out, static_cast<size_t>(std::ranges::count(is_wanted, true)));
  for (size_t at = 0; at < settings.size(); ++at) {
    if (!is_wanted[at]) continue;
    protocol::put_bulk(out, settings[at].name);
    protocol::put_bulk(out, settings[at].get(server));
  }
}

void config_set(Server& server, Client& client, kv::Args args, std::string& out) {
  if (args.size() % 2 != 0) return kv::put_arity_error(out, "config|set");
  LiveSettings next = current_settings(server);
  for (size_t i = 2; i < args.size(); i += 2) {
    if (const auto refusal = stage_setting(server, args[i], args[i + 1], next))
      return protocol::put_error(out, *refusal);
    for (size_t earlier = 2; earlier < i; earlier += 2)
      if (std::ranges::equal(args[earlier], args[i], {}, to_lower, to_lower))
        return protocol::put_error(
            out,
            fmt::format("ERR CONFIG SET failed (possibly related to argument '{}') - duplicate parameter", args[i]));
  }
  if (const Result<void> changed = change_cluster(server, client, next); !changed)
    return put_operator_error(out, changed.error());
  // Other clients may have changed the node's settings while this one was suspended.
  next = current_settings(server);
  for (size_t i = 2; i < args.size(); i += 2) (void)stage_setting(server, args[i], args[i + 1], next);
  apply_settings(server, std::move(next));
  protocol::put_ok(out);
}

}  // namespace mneme::node
