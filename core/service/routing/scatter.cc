#include "core/service/routing/scatter.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/replies/errors.h"
#include "core/kv/rows/scan_options.h"
#include "core/service/routing/gather.h"
#include "core/store/limits.h"

namespace mneme::node {

using kv::Args;
using kv::CommandSpec;
using kv::Gather;
using replica::Outcome;
using replica::Request;

namespace {

// Whether each shard can execute its part. If a value of MSET is missing, the whole command is an error, and no part of
// it may be executed.
bool is_divisible(const CommandSpec& spec, Args args) {
  return spec.traits.gather != Gather::kNone &&
         (args.size() - static_cast<size_t>(spec.first_key)) % spec.key_step == 0;
}

Route route_without_keys(const CommandSpec& spec, Args args) {
  if (spec.traits.gather == Gather::kCursor) return {.spread = Spread::kScan};
  if (spec.is(kv::kAllKeys)) return {.spread = Spread::kShards};
  if (spec.is(kv::kMeta)) return {.spread = Spread::kMeta};
  return {.spread = Spread::kSlot, .slot = kv::named_slot(spec, args)};
}

}  // namespace

Route route_of(const CommandSpec& spec, Args args, const shard::SlotRules& rules) {
  CHECK(!spec.is(kv::kLocal));
  if (spec.first_key == 0) return route_without_keys(spec, args);
  Route route;
  bool crossed = false;
  kv::for_each_key(spec, args, [&](std::string_view key) {
    if (crossed) return;
    const uint16_t slot = rules.slot_of(key);
    if (route.slot == kv::kNoSlot) route.slot = slot;
    crossed = slot != route.slot;
  });
  if (crossed) route.spread = is_divisible(spec, args) ? Spread::kSlots : Spread::kAtomicOverSlots;
  return route;
}

Outcome whole_of(std::span<const Outcome> parts, bool writes) {
  size_t done = 0;
  for (Outcome outcome : parts) {
    CHECK(outcome != Outcome::kPending);
    if (outcome == Outcome::kUnknown) return Outcome::kUnknown;
    done += outcome == Outcome::kDone;
  }
  if (done == parts.size()) return Outcome::kDone;
  return writes && done > 0 ? Outcome::kUnknown : Outcome::kNotDone;
}

Scatter::Part& Scatter::add_part() {
  Part& part = parts_.emplace_back();
  part.spec = whole_.spec;
  part.meta = whole_.meta;
  part.connection = whole_.connection;
  part.number = whole_.number;
  return part;
}

Scatter::Scatter(Request& whole, const shard::SlotRules& rules, const shard::Map* by_shard) : whole_(whole) {
  const CommandSpec& spec = *whole.spec;
  const Args args = whole.args();
  CHECK(is_divisible(spec, args));
  CHECK(spec.first_key == 1);  // a part consists of the name and its keys
  struct Key {
    uint64_t part;  // a slot or a group
    uint32_t at;
    uint16_t slot;
  };
  const auto step = static_cast<size_t>(spec.key_step);
  std::vector<Key> keys;
  keys.reserve(args.size() / step);
  for (size_t at = 1; at < args.size(); at += step) {
    const uint16_t slot = rules.slot_of(args[at]);
    keys.push_back({by_shard != nullptr ? by_shard->owner_of(slot).value : slot, static_cast<uint32_t>(at), slot});
  }
  // Keeps the order within a slot: if MSET names a key twice, its last value counts.
  std::sort(keys.begin(), keys.end(),
            [](const Key& a, const Key& b) { return std::tie(a.part, a.at) < std::tie(b.part, b.at); });

  if (spec.traits.gather == Gather::kInOrder) part_of_key_.resize(keys.size());
  for (uint64_t last = UINT64_MAX; const Key& key : keys) {
    if (std::exchange(last, key.part) != key.part) {
      Part& part = add_part();
      part.slot = key.slot;
      part.words.push_back(args[0]);
    }
    for (std::string_view word : args.subspan(key.at, step)) parts_.back().words.push_back(word);
    if (spec.traits.gather == Gather::kInOrder) part_of_key_[key.at - 1] = static_cast<uint32_t>(parts_.size() - 1);
  }
}

Scatter::Scatter(Request& whole, const shard::Map& map, const ShardFilter& covers) : whole_(whole) {
  CHECK(map.cluster());
  if (kv::RangeOptions range; whole.spec->traits.gather == Gather::kByKey && !range.parse(whole.args()))
    limit_ = static_cast<uint64_t>(range.limit);  // the shards answer a wrong command
  for (const auto& [group, shard] : map.shards()) {
    if (shard.slots.empty() || (covers && !covers(shard))) continue;
    Part& part = add_part();
    part.words = whole.words;
    part.group = group;
    part.slots = shard.slots;
    // A read over all shards does not use the session. Otherwise both halves of a split shard would repeat its old
    // reply, and DBSIZE would count keys twice. A retry reads again.
    if (whole.spec->is(kv::kRead)) part.meta = whole.meta.for_read();
  }
}

void Scatter::follow_split(size_t part, const shard::Map& map) {
  CHECK(parts_[part].group);
  // Slots only ever move to new shards, so each owner of some of these slots owns no others.
  const shard::SlotSet slots = parts_[part].slots;
  std::vector<GroupId> owners;
  for (shard::SlotRange range : slots.ranges())
    for (uint16_t slot = range.begin; slot < range.end; ++slot)
      if (owners.empty() || owners.back() != map.owner_of(slot)) owners.push_back(map.owner_of(slot));
  std::sort(owners.begin(), owners.end());
  owners.erase(std::unique(owners.begin(), owners.end()), owners.end());
  for (GroupId group : owners) {
    const shard::Shard* shard = map.shard(group);
    CHECK(shard != nullptr);
    Part& changed = group == owners.front() ? parts_[part] : add_part();
    changed.words = whole_.words;
    changed.meta = parts_[part].meta;
    changed.group = group;
    changed.slots = shard->slots;
  }
}

void Scatter::finish(uint64_t pick, size_t reply_bytes) {
  std::vector<Outcome> outcomes;
  std::vector<std::string_view> texts;
  for (const Part& part : parts_) {
    // A part at the wrong shard was not executed. The whole command must not get its CLUSTERDOWN, because other
    // parts may have been executed.
    const bool refused = part.refusal.is(kv::Refusal::kWrongShard);
    outcomes.push_back(refused ? Outcome::kNotDone : part.outcome);
    texts.push_back(part.text);
  }
  const Outcome outcome = whole_of(outcomes, !whole_.spec->is(kv::kRead));
  if (outcome != Outcome::kDone) {
    const auto failed = std::ranges::find_if(outcomes, [](Outcome o) { return o != Outcome::kDone; });
    return whole_.settle(outcome, texts[static_cast<size_t>(failed - outcomes.begin())]);
  }
  // Each shard has its own sessions, and begins and ends a restore by itself. EXPIRED or LOADING would tell the client
  // that nothing was executed.
  const auto is_refused = [](const Part& part) {
    return part.refusal.is_of_session() || part.refusal.is(kv::Refusal::kRestoring);
  };
  if (const auto refused = std::ranges::find_if(parts_, is_refused);
      refused != parts_.end() && !whole_.spec->is(kv::kRead) && !std::ranges::all_of(parts_, is_refused))
    return whole_.settle(Outcome::kUnknown, "only some parts were executed: " + kv::error_message_of(refused->refusal));
  size_t bytes = 0;
  for (const std::string_view text : texts) bytes += text.size();
  std::string reply;
  reply.reserve(std::min(bytes, reply_bytes));
  if (auto gathered = gather(texts, pick, reply); !gathered) {
    reply.clear();
    protocol::put_error(reply, fmt::format("ERR {}", gathered.error().message));
  } else if (reply.size() > reply_bytes) {
    reply.clear();
    protocol::put_error(reply, kv::kReplyTooLong);
  }
  if (reply.capacity() > 2 * reply.size()) reply.shrink_to_fit();
  whole_.settle(Outcome::kDone, {});
  whole_.text = std::move(reply);
  for (Part& part : parts_) {
    if (part.text.size() > replica::ReplyMemory::kShortBytes) reuse(part.text, 0);
    whole_.held.add(std::move(part.held));
  }
}

Result<void> Scatter::gather(std::span<const std::string_view> replies, uint64_t pick, std::string& out) const {
  for (std::string_view reply : replies) {
    if (!reply.starts_with('-') && !reply.starts_with('!')) continue;
    out += reply;
    return {};
  }
  auto gathered = [&]() -> Result<void> {
    switch (whole_.spec->traits.gather) {
      case Gather::kSum: return gather_sum(replies, out);
      case Gather::kAllOk: return gather_oks(replies, out);
      case Gather::kAllHave: return gather_all_have(replies, out);
      case Gather::kInOrder: return gather_in_order(replies, part_of_key_, out);
      case Gather::kAny: return gather_pick(replies, pick, out);
      case Gather::kConcatenated: return gather_concatenated(replies, out);
      case Gather::kByKey: return gather_by_key(replies, limit_, out);
      case Gather::kNone:
      case Gather::kCursor: break;
    }
    CHECK(!"a command that is never divided");
    return {};
  }();
  if (!gathered)
    return fail(ErrorCode::kCorrupt, fmt::format("a shard's reply to {} is malformed: {}; the nodes may run "
                                                 "incompatible builds; compare `mneme --version` on each node",
                                                 whole_.spec->name, gathered.error().message));
  return {};
}

}  // namespace mneme::node
