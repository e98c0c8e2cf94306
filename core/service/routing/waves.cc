#include "core/service/routing/waves.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/kv/executor/obstacle.h"

namespace mneme::node {

using replica::Request;

namespace {

GroupId group_of(const Request& request, const shard::Map& map) {
  return request.group ? request.group : map.owner_of(request.slot);
}

// A WATCH aborts all units that share a commit, and after a failure one of them may be the cause.
bool may_share_wave(const Request& request) {
  return !request.spec->is(kv::kInternal) && request.outcome == replica::Outcome::kPending;
}

}  // namespace

Wave::Way way_of(Requests unit, const shard::Map& map) {
  const Request& first = *unit.front();
  // Only the shard knows whether a numbered unit is a retry.
  if (!first.may_cross_shards || first.meta.session) return Wave::Way::kBatches;
  const auto is_at_home = [&map, primary = group_of(first, map)](std::string_view key) {
    return map.owner_of_key(key) == primary;
  };
  const auto stays_at_home = [&](const Request* one) { return kv::has_all_keys(*one->spec, one->args(), is_at_home); };
  if (std::ranges::all_of(unit, stays_at_home) || !can_cross_shards(unit)) return Wave::Way::kBatches;
  const bool is_divisible_read = first.spec->is(kv::kRead) && first.spec->traits.gather != kv::Gather::kNone &&
                                 !(first.meta.flags & kv::kInTransaction);
  return is_divisible_read ? Wave::Way::kOptimisticReads : Wave::Way::kCoordinator;
}

Requests first_unit_of(Requests requests) {
  const auto last = std::ranges::find_if(requests, [](const Request* request) {
    return !(request->meta.flags & kv::kInTransaction) || (request->meta.flags & kv::kLastOfTransaction);
  });
  return {requests.begin(), last != requests.end() ? last + 1 : last};
}

bool can_cross_shards(Requests unit) {
  return std::ranges::none_of(unit, [](const Request* request) {
    return request->spec->is(kv::kAllKeys) || request->spec->is(kv::kMeta) || kv::concerns_all_keys(*request->spec);
  });
}

Wave next_wave(Requests requests, const shard::Map& map, bool keeps_all_order, size_t most_sharing) {
  Wave wave;
  bool has_one_group = true;
  bool needs_one_group = false;
  while (wave.size < requests.size()) {
    const Requests unit = first_unit_of(requests.subspan(wave.size));
    const Request& next = *unit.front();
    const Wave::Way way = way_of(unit, map);
    if (wave.size > 0 && way != wave.way) break;
    if (wave.size > 0 && way == Wave::Way::kCoordinator &&
        (wave.size >= most_sharing || !may_share_wave(*requests.front()) || !may_share_wave(next)))
      break;
    if (way == Wave::Way::kBatches) {
      has_one_group &= group_of(next, map) == group_of(*requests.front(), map);
      needs_one_group |= next.may_cross_shards || (keeps_all_order && !next.group);
      if (needs_one_group && !has_one_group) break;
    }
    wave = {way, wave.size + unit.size()};
  }
  return wave;
}

}  // namespace mneme::node
