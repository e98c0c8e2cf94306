#include "core/service/transactions/script_sources.h"

#include <algorithm>

#include "core/base/text.h"
#include "core/script/interpreter.h"

namespace mneme::node {

UnitScripts::UnitScripts(std::span<replica::Request* const> unit, kv::ScriptTable& cache, size_t cache_bytes)
    : cache_(cache), cache_bytes_(cache_bytes) {
  std::string_view last_source;
  for (const replica::Request* request : unit) {
    const kv::CommandSpec& spec = *request->spec;
    if (spec.is(kv::kNamesScript)) {
      want_named(request->words[1], spec.is(kv::kCallsFunction));
    } else if (spec.is(kv::kScript)) {
      if (last_source.data() != nullptr && last_source == request->words[1]) continue;
      last_source = request->words[1];
      const std::string sha = script::sha1_hex(last_source);
      evaluated_[sha] = last_source;
      want({.name = sha});
    } else if (spec.group == "search") {
      want({.is_function = true});  // definitions of indexes come with the libraries
    } else if (spec.group == "scripting") {
      // A subcommand of SCRIPT or FUNCTION may need all libraries, and the scripts that it names.
      want({.is_function = true});
      constexpr size_t kShaDigits = 40;
      for (const std::string_view word : request->args().subspan(2))
        if (word.size() == kShaDigits) want_named(word, /*is_function=*/false);
    }
  }
}

void UnitScripts::want_named(std::string_view word, bool is_function) {
  if (word.size() > limits::kKiB) return;
  kv::WantedScript wanted{.is_function = is_function};
  std::ranges::transform(word, std::back_inserter(wanted.name), [](char c) { return to_lower(c); });
  if (is_function || kv::ScriptTable::is_script(wanted.name)) want(std::move(wanted));
}

void UnitScripts::want(kv::WantedScript wanted) {
  if (!names_.emplace(wanted.name, wanted.is_function).second) return;
  if (const auto known = cache_.all().find(wanted.name); known != cache_.all().end() && !wanted.is_function)
    cached_[wanted.name] = known->second.source;
  wanted.needs_source = wanted.is_function || (!evaluated_.contains(wanted.name) && !cached_.contains(wanted.name));
  wanted_.push_back(std::move(wanted));
}

std::optional<std::vector<kv::ScriptEntry>> UnitScripts::complete(std::map<std::string, std::string>& entries,
                                                                  ShardCalls& calls, const shard::Map& map,
                                                                  Instant deadline) {
  std::vector<std::string> new_at_primary;
  kv::Fetch search{.max_bytes = limits::kMaxReplyBytes};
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
