#include "core/service/routing/waves.h"

#include <algorithm>

#include "core/kv/executor/blocker.h"
#include "core/kv/executor/key_reader.h"
#include "core/kv/state/session_id.h"
#include "core/service/routing/scatter.h"

namespace mneme::node {

using replica::Request;
using Way = Wave::Way;

namespace {

bool is_in_transaction(const Request& request) { return (request.meta.flags & kv::kInTransaction) != 0; }

bool computes_keys(const Request* request) {
  return request->spec->is(kv::kScript) || request->spec->traits.find_lookup != nullptr;
}

bool goes_to_all_shards(const Request* request) { return is_for_all_shards(*request->spec); }

void route_transaction(Requests transaction, const shard::SlotRules& rules) {
  kv::SlotUse slots;
  for (const Request* request : transaction) slots.add(*request->spec, request->args(), rules);
  const bool may_cross_shards = slots.several() || std::ranges::any_of(transaction, computes_keys);
  for (Request* request : transaction) {
    request->slot = slots.slot() == kv::kNoSlot ? uint16_t{0} : slots.slot();
    request->may_cross_shards = may_cross_shards;
  }
}

void route_command(Request& request, const shard::SlotRules& rules) {
  const Route route = route_of(*request.spec, request.args(), rules);
  request.slot = route.slot == kv::kNoSlot ? uint16_t{0} : route.slot;
  if (route.spread == Spread::kMeta) request.group = shard::kMetaGroup;
  request.may_cross_shards =
      route.spread == Spread::kSlots || route.spread == Spread::kAtomicOverSlots || computes_keys(&request);
  // No single shard has the reply to such a read, so a session cannot keep it. A retry reads again.
  const bool is_divisible = route.spread == Spread::kSlots || route.spread == Spread::kShards;
  if (is_divisible && request.spec->is(kv::kRead) && request.meta.session) request.meta = request.meta.for_read();
}

// For a command with kv::kAllKeys outside of a transaction.
Way way_over_shards(const Request& request, const shard::Map& map) {
  const kv::CommandSpec& spec = *request.spec;
  if (!request.covers_all_shards) return Way::kScatter;
  if (map.data_shards() == 1) return Way::kBatches;
  if (spec.is(kv::kSearches)) return Way::kScatter;
  if (spec.is(kv::kOrdered)) return request.meta.session ? Way::kBatches : Way::kCommit;
  return spec.lists() && !request.meta.has_shard_lock ? Way::kValidatedRead : Way::kScatter;
}

// A numbered unit goes to the shard of its first key, because only that shard knows whether it is a retry.
Way way_in_session(const Request& first, const shard::Map& map) {
  const bool is_cut = kv::cuts_commands(first.meta.session) && !is_in_transaction(first) &&
                      route_of(*first.spec, first.args(), map.slot_rules()).spread == Spread::kSlots;
  return is_cut ? Way::kScatter : Way::kBatches;
}

// A failed WATCH would abort the whole sub-batch, and a commit record has only one session.
bool may_be_in_sub_batch(Requests unit) {
  const auto may_share = [](const Request* one) {
    return !one->spec->is(kv::kInternal) && !one->spec->is(kv::kNoMulti) && !one->meta.session;
  };
  return std::ranges::all_of(unit, may_share) && is_about_single_keys(unit);
}

bool is_plain_read(const Request& request) {
  return kv::reads_named_keys(*request.spec) && !is_in_transaction(request);
}

// Counts the requests of the successive units that go this way without sharing a commit.
size_t size_of_run(Requests requests, Way way, const shard::Map& map, bool keeps_order) {
  size_t size = 0;
  GroupId data_shard;
  bool has_several = false;
  bool needs_one = keeps_order && way == Way::kBatches;
  while (size < requests.size()) {
    const Requests unit = first_unit_of(requests.subspan(size));
    const Request& next = *unit.front();
    if (size > 0 && way_of(unit, map) != way) break;
    if (way == Way::kBatches && !next.group) {
      const GroupId owner = map.owner_of(next.slot);
      has_several |= data_shard && owner != data_shard;
      needs_one |= next.may_cross_shards;
      if (has_several && needs_one) break;
      data_shard = owner;
    }
    size += unit.size();
  }
  return size;
}

// Returns the units that can share one commit or one read. The size is 0 if the first unit cannot.
Wave sub_batch_of(Requests requests, const shard::Map& map, const WaveRules& rules) {
  Wave sub_batch{Way::kValidatedRead, 0};
  for (size_t units = 0, bytes = 0; sub_batch.size < requests.size() && units < rules.sub_batch_units; ++units) {
    const Requests unit = first_unit_of(requests.subspan(sub_batch.size));
    if (!may_be_in_sub_batch(unit)) break;
    const Way way = way_of(unit, map);
    if (way == Way::kBatches && !rules.keeps_order) break;
    const bool only_reads = sub_batch.way == Way::kValidatedRead && way != Way::kCommit && is_plain_read(*unit.front());
    for (const Request* request : unit) bytes += request->encoded_bytes();
    if (!only_reads && bytes > rules.sub_batch_bytes) break;
    sub_batch = {only_reads ? Way::kValidatedRead : Way::kCommit, sub_batch.size + unit.size()};
    if (unit.front()->may_block) break;
  }
  return sub_batch;
}

}  // namespace

void route(Requests requests, const shard::SlotRules& rules) {
  for (Requests unit; !requests.empty(); requests = requests.subspan(unit.size())) {
    unit = first_unit_of(requests);
    if (is_in_transaction(*unit.front()))
      route_transaction(unit, rules);
    else
      route_command(*unit.front(), rules);
  }
}

Way way_of(Requests unit, const shard::Map& map) {
  const Request& first = *unit.front();
  if (!is_in_transaction(first) && goes_to_all_shards(&first))
    return first.spec->is(kv::kAllKeys) ? way_over_shards(first, map) : Way::kScan;
  if (!first.may_cross_shards) return Way::kBatches;
  if (first.meta.session) return way_in_session(first, map);
  if (map.data_shards() == 1) return Way::kBatches;

  const auto needs_shard_locks = [](const Request* one) {
    return kv::needs_shard_locks(*one->spec, is_in_transaction(*one));
  };
  if (std::ranges::any_of(unit, needs_shard_locks)) return Way::kCommit;
  const auto is_at_home = [&map, home = group_of(first, map)](std::string_view key) {
    return map.owner_of_key(key) == home;
  };
  const auto stays_at_home = [&](const Request* one) { return kv::has_all_keys(*one->spec, one->args(), is_at_home); };
  if (std::ranges::all_of(unit, stays_at_home)) return Way::kBatches;
  return is_plain_read(first) && first.spec->traits.gather != kv::Gather::kNone ? Way::kValidatedRead : Way::kCommit;
}

Requests first_unit_of(Requests requests) {
  const auto last = std::ranges::find_if(requests, [](const Request* request) {
    return !is_in_transaction(*request) || (request->meta.flags & kv::kLastOfTransaction);
  });
  return {requests.begin(), last != requests.end() ? last + 1 : last};
}

bool is_about_single_keys(Requests unit) {
  return std::ranges::none_of(unit, [](const Request* request) {
    return request->spec->is(kv::kAllKeys) || request->spec->is(kv::kMeta) || kv::concerns_all_keys(*request->spec);
  });
}

Wave next_wave(Requests requests, const shard::Map& map, const WaveRules& rules) {
  const auto is_plain = [](const Request* one) { return !goes_to_all_shards(one) && !one->meta.session; };
  if (map.data_shards() == 1 && std::ranges::all_of(requests, is_plain)) return {Way::kBatches, requests.size()};

  const Requests first = first_unit_of(requests);
  const Way way = way_of(first, map);
  const bool is_sent_as_it_is = way == Way::kBatches || way == Way::kScatter;
  const Wave singly{way, is_sent_as_it_is ? size_of_run(requests, way, map, rules.keeps_order) : first.size()};
  if (singly.size == requests.size()) return singly;
  const Wave sub_batch = sub_batch_of(requests, map, rules);
  return sub_batch.size > singly.size ? sub_batch : singly;
}

}  // namespace mneme::node
