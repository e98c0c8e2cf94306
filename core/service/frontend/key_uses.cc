#include "core/service/frontend/key_uses.h"

#include <algorithm>
#include <map>

#include "core/kv/commands/object.h"
#include "core/kv/stored/layout.h"
#include "core/kv/table/uses/use_recorder.h"
#include "core/protocol/reply.h"

namespace mneme::node {

namespace {

bool asks_for_use(const replica::Request* request) { return kv::shows_use(*request->spec); }

uint64_t use_hash_of(const replica::Request& request, std::string_view key) {
  return kv::AccessTimes::hash_of(kv::hash_of_key(key), request.meta.database);
}

bool has_found_key(const replica::Request& request) {
  if (request.outcome != replica::Outcome::kDone) return false;
  return request.text.starts_with(':') || std::string_view(request.text).substr(1).starts_with(kv::kNoFrequency);
}

}  // namespace

KeyUses::KeyUses(Server& server, std::span<replica::Request* const> requests) {
  const shard::Map& map = server.local.map.map();
  if (std::ranges::none_of(requests, asks_for_use)) return;
  requests_ = requests;
  counts_uses_ = map.eviction().counts_uses();
  std::vector<DataCensus::Key> keys;
  for (const replica::Request* request : requests)
    if (asks_for_use(request))
      keys.push_back({use_hash_of(*request, request->words[2]), map.owner_of_key(request->words[2])});
  uses_ = server.upkeep.eviction.census.ask_for_idle_times(keys);
}

void KeyUses::complete_replies() const {
  std::map<uint64_t, uint32_t> used_in_batch;  // how often the earlier requests have used each key
  auto next_use = uses_.begin();
  for (replica::Request* request : requests_) {
    if (!asks_for_use(request)) {
      if (kv::touches_keys(*request->spec, request->meta.is_untouching))
        kv::for_each_key(*request->spec, request->args(),
                         [&](std::string_view key) { ++used_in_batch[use_hash_of(*request, key)]; });
      continue;
    }
    const kv::KeyUse use = *next_use++;
    if (!has_found_key(*request)) continue;
    const uint32_t later_uses = used_in_batch[use_hash_of(*request, request->words[2])];
    const bool shows_frequency = request->spec->is(kv::kShowsFrequency);
    request->text.clear();
    if (shows_frequency != counts_uses_) {
      protocol::put_error(request->text, shows_frequency ? kv::kNoFrequency : kv::kNoIdleTime);
    } else if (shows_frequency) {
      const auto count = static_cast<uint16_t>(std::min<uint32_t>(use.count + later_uses, UINT16_MAX));
      protocol::put_integer(request->text, kv::frequency_after(count));
    } else {
      const bool is_idle = later_uses == 0 && use.is_known();
      protocol::put_integer(request->text, is_idle ? use.idle_ticks * kv::AccessTimes::kTick / 1s : 0);
    }
  }
}

}  // namespace mneme::node
