#include "core/service/transactions/script_sources.h"

#include <algorithm>

#include "core/base/text.h"
#include "core/script/interpreter.h"

namespace mneme::node {

UnitScripts::UnitScripts(std::span<replica::Request* const> unit, kv::ScriptTable& cache, size_t cache_bytes)
    : cache_(cache), cache_bytes_(cache_bytes) {
  for (const replica::Request* request : unit) {
    const kv::CommandSpec& spec = *request->spec;
    if (!spec.is(kv::kScript)) continue;
    const std::string_view word = request->words[1];
    kv::WantedScript wanted{.is_function = spec.is(kv::kCallsFunction)};
    if (!spec.is(kv::kNamesScript)) {
      wanted.name = script::sha1_hex(word);
      evaluated_[wanted.name] = word;
    } else if (word.size() <= limits::kKiB) {
      std::ranges::transform(word, std::back_inserter(wanted.name), [](char c) { return to_lower(c); });
    }
    if (!wanted.is_function && !kv::ScriptTable::is_script(wanted.name)) continue;
    if (const auto known = cache.all().find(wanted.name); known != cache.all().end() && !wanted.is_function)
      cached_[wanted.name] = known->second.source;
    wanted.needs_source = wanted.is_function || (!evaluated_.contains(wanted.name) && !cached_.contains(wanted.name));
    if (std::ranges::none_of(wanted_, [&](const kv::WantedScript& one) {
          return one.name == wanted.name && one.is_function == wanted.is_function;
        }))
      wanted_.push_back(std::move(wanted));
  }
}

std::optional<std::vector<kv::ScriptEntry>> UnitScripts::complete(std::map<std::string, std::string>& entries,
                                                                  ShardCalls& calls, const shard::Map& map,
                                                                  Instant deadline) {
  std::vector<std::string> new_at_primary;
  kv::Fetch search{.most_bytes = limits::kMaxReplyBytes};
  for (const kv::WantedScript& wanted : wanted_) {
    if (wanted.is_function || entries.contains(wanted.name)) continue;
    new_at_primary.push_back(wanted.name);
    if (!evaluated_.contains(wanted.name)) search.scripts.push_back(wanted);
  }
  ShardBatches batches;
  if (!search.scripts.empty())
    for (const auto& [group, shard] : map.shards())
      if (!shard.slots.empty())
        batches[group].emplace_back(std::vector<std::string>{"mneme.fetch", kv::encode_word(search)});
  if (!batches.empty()) calls.send(batches, deadline);
  bool is_exhaustive = true;
  for (const auto& [group, requests] : batches) {
    auto reply = reply_of<kv::FetchReply>(requests.front());
    is_exhaustive &= reply.has_value();
    for (kv::ScriptEntry& entry : reply.value_or(kv::FetchReply()).scripts)
      entries[entry.name] = std::move(entry.value);
  }
  for (const kv::WantedScript& wanted : wanted_) {
    const auto entry = entries.find(wanted.name);
    if (wanted.is_function || entry == entries.end()) continue;
    if (wanted.needs_source) cache_.remember(wanted.name, entry->second, cache_bytes_);
    if (cached_.contains(wanted.name)) entry->second = *cached_.at(wanted.name);
  }
  cache_.commit();
  cache_.take_changed();
  std::vector<kv::ScriptEntry> learnt;
  for (const std::string& sha : new_at_primary) {
    if (evaluated_.contains(sha))
      learnt.push_back({sha, std::string(evaluated_.at(sha))});
    else if (entries.contains(sha))
      learnt.push_back({sha, entries.at(sha)});
    else if (!is_exhaustive)
      return std::nullopt;
  }
  for (const auto& [sha, source] : evaluated_) entries[sha] = source;
  return learnt;
}

}  // namespace mneme::node
