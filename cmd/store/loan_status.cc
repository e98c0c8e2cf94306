#include "cmd/store/loan_status.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "cmd/common/text_layout.h"
#include "core/base/printable.h"
#include "core/shard/slot_rules.h"

namespace mneme::cmd {

namespace {

// The field "locks" of each shard's leader that has some.
std::map<uint64_t, Json> locks_by_shard(const Survey& all) {
  std::map<uint64_t, Json> locks;
  if (all.map.is_null()) return locks;
  for (const Json& shard : all.map["shards"])
    if (const Json* leader = all.leader_of(shard["group"]); leader != nullptr && leader->contains("locks"))
      locks[shard["group"]] = (*leader)["locks"];
  return locks;
}

// "bull:mail:" gives "bull:*:", which also serves the other queues. Returns null if no rule can name this prefix, or
// its keys are already together: the nodes' counts include the time before the last reshard.
Json rule_for(std::string_view prefix, const Json& map) {
  if (map.is_null() || map["shards"].size() == 2) return {};
  const size_t colon = prefix.substr(0, prefix.size() - 1).rfind(':');
  const std::string rule =
      colon == std::string_view::npos ? std::string(prefix) : fmt::format("{}:*:", prefix.substr(0, colon));
  const bool is_in_force = fmt::format(",{},", map.value("together", "")).contains(fmt::format(",{},", rule));
  return !is_in_force && !rule.contains(',') && shard::SlotRules::parse(rule) ? Json(rule) : Json();
}

}  // namespace

Json loans_of(const Survey& all) {
  constexpr size_t kShownPrefixes = 3;
  std::map<std::string, uint64_t> sums{{"committed", 0}, {"waits", 0}, {"refused", 0}};
  std::map<std::string, uint64_t> by_prefix;
  for (const auto& [id, own] : all.nodes) {
    const Json loans = own.value("loans", Json::object());
    for (auto& [name, sum] : sums) sum += loans.value(name, uint64_t{0});
    for (const Json& one : loans.value("prefixes", Json::array()))
      by_prefix[one["prefix"]] += one["loans"].get<uint64_t>();
  }
  for (const auto& [group, locks] : locks_by_shard(all)) {
    sums["locked_keys"] += locks["keys"].get<uint64_t>();
    sums["oldest_lock_ms"] = std::max(sums["oldest_lock_ms"], locks["oldest_ms"].get<uint64_t>());
  }
  Json out;
  for (const char* name : {"committed", "waits", "refused", "locked_keys", "oldest_lock_ms"}) out[name] = sums[name];
  std::vector<std::pair<std::string, uint64_t>> ranked(by_prefix.begin(), by_prefix.end());
  std::ranges::stable_sort(ranked, std::greater(), [](const auto& one) { return one.second; });
  ranked.resize(std::min(ranked.size(), kShownPrefixes));
  out["prefixes"] = Json::array();
  for (const auto& [prefix, loans] : ranked)
    out["prefixes"].push_back({{"prefix", prefix}, {"loans", loans}, {"rule", rule_for(prefix, all.map)}});
  return out;
}

std::string loans_text(const Json& loans, std::string_view rules) {
  const auto number = [&](const char* name) { return grouped(loans[name].get<uint64_t>()); };
  if (loans["committed"] == 0 && loans["locked_keys"] == 0 && loans["refused"] == 0) return {};
  std::string text =
      fmt::format("transactions over several shards: {} committed, {} waits, {} beyond a limit; locked keys: {}",
                  number("committed"), number("waits"), number("refused"), number("locked_keys"));
  if (loans["locked_keys"] != 0) text += fmt::format(", the oldest for {} ms", number("oldest_lock_ms"));
  for (const Json& one : loans["prefixes"]) {
    text += fmt::format("\n  {} had the prefix {}", grouped(one["loans"].get<uint64_t>()),
                        printable(one["prefix"].get<std::string>()));
    if (!one["rule"].is_null())
      text += fmt::format(" and would be faster after `mneme cluster reshard --together '{}{}{}'`", printable(rules),
                          rules.empty() ? "" : ",", one["rule"].get<std::string>());
  }
  return text;
}

std::vector<std::string> stuck_locks(const Survey& all) {
  constexpr uint64_t kStuckMs = 3000;
  std::vector<std::string> messages;
  for (const auto& [group, locks] : locks_by_shard(all))
    if (const uint64_t ms = locks["oldest_ms"]; ms >= kStuckMs)
      messages.push_back(
          fmt::format("shard {0} has had keys locked by a transaction of shard {1} for {2} s; commands on "
                      "these keys wait until shard {1} has a majority",
                      group, locks["home"].get<uint64_t>(), ms / 1000));
  return messages;
}

std::string repeated_refusals(const Survey& all) {
  constexpr uint64_t kRepeated = 3;
  uint64_t sum = 0;
  std::pair<uint64_t, std::string> most_refused;
  for (const auto& [id, own] : all.nodes) {
    const Json refused = own.value("over_limit", Json::object());
    sum += refused.value("count", uint64_t{0});
    most_refused = std::max(most_refused, std::pair(refused.value("count", uint64_t{0}), refused.value("error", "")));
  }
  if (sum < kRepeated) return {};
  return fmt::format("{} recent commands have exceeded a limit, so an application may be stuck: {}", grouped(sum),
                     printable(most_refused.second));
}

}  // namespace mneme::cmd
