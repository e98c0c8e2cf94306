#include "core/service/upkeep/eviction/key_eviction.h"

#include <algorithm>
#include <numeric>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/stored/layout.h"
#include "core/service/clients/open_import.h"

namespace mneme::node {

namespace {

constexpr size_t kCandidatesPerVictim = 6;
// Where few keys expire, a round looks at no more keys than this many samples have.
constexpr size_t kSamplesPerVisit = 16;
constexpr int kHurriedTimeouts = 10;

// A round frees a little more than the excess, so a steady writer causes few rounds.
uint64_t wanted_bytes(const Excess& excess, const DataSizes& sizes) {
  return excess.bytes + (sizes.bytes() - std::min(sizes.bytes(), excess.bytes)) / 64;
}

}  // namespace

void KeyEviction::run() {
  while (local_.map.map().eviction().is_on()) {
    const bool leads = local_.replicas.has_leader_of(shard::kMetaGroup);
    if (!leads) verdict_ = {};
    local_.env.clock.sleep_for(local_.env.scheduler, leads ? run_round() : local_.config.heartbeat_interval);
  }
}

Duration KeyEviction::run_round() {
  const Duration idle_pause = local_.config.heartbeat_interval;
  const Duration busy_pause =
      std::min(idle_pause, std::max<Duration>(idle_pause / 20, 1ms * local_.map.map().nodes().size()));
  Round round{.settings = eviction_in_force(local_.map.map()), .sizes = census.measure(verdict_)};
  round.excess = excess_of(local_.map.map(), round.sizes);
  // Hurry early, because writers wait once the excess reaches a tenth (data_bound.h).
  if (round.excess.bytes > round.sizes.bytes() / 32)
    census.hurries_until = local_.env.clock.now() + kHurriedTimeouts * local_.config.election_timeout;
  if (round.settings.evicts() && round.excess.bytes > 0) sample(round);
  kv::Evicted evicted;
  if (round.excess.bytes > 0 && !round.candidates.empty()) {
    rank(round);
    if (still_holds(round.settings)) evicted = evict(round);
  }
  if (evicted.keys > 0) bytes_per_key_ = evicted.bytes / evicted.keys;
  if (round.excess.bytes > 0)
    env::log(local_.env.trace, env::Level::kDebug, "shard",
             "{} of {} bytes are too many; {} of {} chosen keys are evicted", round.excess.bytes, round.sizes.bytes(),
             evicted.keys, round.candidates.size());
  const DataVerdict before = verdict_;
  judge(round, evicted.bytes);
  if (evicted.keys > 0) return Duration(0);
  const bool has_changed = verdict_.bytes != before.bytes || verdict_.revision != before.revision;
  return has_changed || (round.excess.bytes > 0 && verdict_.can_evict && !round.sees_all) ? busy_pause : idle_pause;
}

void KeyEviction::sample(Round& round) {
  using enum shard::EvictionPolicy;
  const shard::Eviction& settings = round.settings;
  const size_t max_victims = local_.env.tuning.evicted_keys;
  DataSizes::OfShard all;
  for (const GroupId group : round.excess.shards) {
    const DataSizes::OfShard& size = round.sizes.shards.at(group);
    all = {all.bytes + size.bytes, all.keys + size.keys, all.expiring + size.expiring};
  }
  const uint64_t allowed = settings.needs_expiry() ? all.expiring : all.keys;
  round.sees_all = allowed == 0;
  if (allowed == 0) return;
  const uint64_t bytes_per_key = std::max<uint64_t>(bytes_per_key_ != 0 ? bytes_per_key_ : all.bytes / all.keys, 1);
  round.victims = std::min<uint64_t>(wanted_bytes(round.excess, round.sizes) / bytes_per_key + 1, max_victims);
  const uint64_t wanted = kCandidatesPerVictim * std::max<uint64_t>(round.victims, max_victims / 16 + 1);
  const uint64_t visited = kSamplesPerVisit * kCandidatesPerVictim * max_victims;
  const uint64_t width =
      std::max<uint64_t>(std::min(wanted * kv::kScanPositions / allowed, visited * kv::kScanPositions / all.keys), 1);
  const bool are_rare = allowed <= wanted && width < kv::kScanPositions;
  const bool takes_soonest = settings.policy == kVolatileTtl || (settings.needs_expiry() && are_rare);
  round.choice = takes_soonest             ? kv::SampleChoice::kSoonest
                 : settings.needs_expiry() ? kv::SampleChoice::kExpiring
                                           : kv::SampleChoice::kAny;
  round.sees_all = takes_soonest || width >= kv::kScanPositions;
  // A short remainder of the range would have too few keys to choose from, so it joins this sample.
  const uint64_t from = round.sees_all ? 0 : position_;
  const uint64_t to = from + 2 * width > kv::kScanPositions ? kv::kScanPositions : from + width;
  CHECK(from < to);
  position_ = static_cast<uint32_t>(to % kv::kScanPositions);

  for (const GroupId group : round.excess.shards) {
    const uint64_t max_count = settings.policy == kVolatileTtl
                                   ? 2 * round.victims * round.sizes.shards.at(group).expiring / allowed + 8
                                   : 4 * wanted;
    round.replies[group].emplace_back(
        std::vector<std::string>{"mneme.sample", std::to_string(static_cast<int>(round.choice)), std::to_string(from),
                                 std::to_string(to), std::to_string(max_count)});
  }
  calls_.send(round.replies, deadline() + 2 * local_.config.request_timeout);  // the files may be cold
  for (const auto& [group, requests] : round.replies) {
    const std::optional<kv::Sample> sample = kv::Sample::decode(bulk_reply_of(requests.front()));
    round.sees_all = round.sees_all && sample.has_value();
    if (!sample) continue;
    round.sizes.shards.at(group).bytes = sample->shard_bytes;  // a deposed leader may have told an old size
    round.sampled_at[group] = sample->index;
    for (const kv::Sample::Key& key : sample->keys) round.candidates.push_back({group, key});
  }
  round.excess = excess_of(local_.map.map(), round.sizes);
}

// Leaves only the victims, the worst first.
void KeyEviction::rank(Round& round) {
  CHECK(round.victims > 0);
  const size_t count = round.candidates.size();
  std::vector<uint64_t> hashes;
  hashes.reserve(count);
  for (const Candidate& candidate : round.candidates)
    hashes.push_back(kv::AccessTimes::hash_of(kv::hash_of_key(candidate.key.name), candidate.key.database));
  const std::vector<kv::KeyUse> uses =
      round.settings.needs_uses() ? census.ask_for_uses(hashes) : std::vector<kv::KeyUse>(count);
  const bool is_by_ttl = round.settings.policy == shard::EvictionPolicy::kVolatileTtl;
  const auto worth = [&](size_t at) {
    return std::tuple(is_by_ttl ? round.candidates[at].key.ttl_ms : 0,
                      round.settings.counts_uses() ? uses[at].count : 0, ~uses[at].idle_ticks,
                      mix(hashes[at] + position_ + verdict_.bytes), at);
  };
  const size_t max_count = round.sees_all ? count : std::max<size_t>(count / kCandidatesPerVictim, 1);
  std::vector<size_t> order(count);
  std::iota(order.begin(), order.end(), 0);
  const auto end = order.begin() + static_cast<ptrdiff_t>(std::min(round.victims, max_count));
  std::ranges::partial_sort(order, end, {}, worth);
  std::vector<Candidate> victims;
  for (auto at = order.begin(); at != end; ++at) victims.push_back(round.candidates[*at]);
  round.candidates = std::move(victims);
}

bool KeyEviction::still_holds(const shard::Eviction& settings) {
  const replica::Request read =
      calls_.send(shard::kMetaGroup, replica::Request(std::vector<std::string>{"mneme.turn", "0"}), deadline());
  return read.succeeded() && local_.replicas.has_leader_of(shard::kMetaGroup) &&
         eviction_in_force(local_.map.map()) == settings;
}

kv::Evicted KeyEviction::evict(const Round& round) {
  CHECK(round.settings == eviction_in_force(local_.map.map()));
  CHECK(round.settings.evicts());
  CHECK(round.settings.needs_expiry() == (round.choice != kv::SampleChoice::kAny));
  CHECK(round.excess.bytes > 0);
  CHECK(round.candidates.size() <= round.victims);
  std::map<GroupId, std::vector<std::string>> names;
  for (const auto& [group, key] : round.candidates) {
    names[group].push_back(std::to_string(key.database));
    names[group].emplace_back(key.name);
  }
  ShardBatches batches;
  for (auto& [group, words] : names) {
    // The sample has no sizes, so the shard stops if its victims are much larger than expected.
    const uint64_t share = wanted_bytes(round.excess, round.sizes) * (words.size() / 2) / round.candidates.size();
    words.insert(words.begin(), {"mneme.evict", std::to_string(round.sampled_at.at(group).value),
                                 std::to_string(static_cast<int>(round.choice)), std::to_string(share + 1)});
    batches[group].emplace_back(words);
  }
  calls_.send(batches, deadline());
  kv::Evicted all;
  for (const auto& [group, requests] : batches) {
    const kv::Evicted some = kv::Evicted::decode(bulk_reply_of(requests.front()));
    all = {all.keys + some.keys, all.bytes + some.bytes};
  }
  return all;
}

// Far above its bound, as after the bound was lowered, the cluster lets writers have half of what eviction frees.
void KeyEviction::judge(const Round& round, uint64_t freed_bytes) {
  const shard::Eviction& settings = round.settings;
  const uint64_t bytes = round.sizes.bytes();
  const uint64_t max_data = settings.max_data != 0 ? settings.max_data : UINT64_MAX;
  const uint64_t bound = round.excess.bytes > 0 ? bytes - std::min(bytes, round.excess.bytes) : max_data;
  const uint64_t reached = std::min(verdict_.revision == settings.revision ? verdict_.ceiling : UINT64_MAX, bytes);
  const bool can_evict = settings.evicts() && !(round.sees_all && round.candidates.empty());
  verdict_ = {
      .revision = settings.revision,
      .bytes = bytes - std::min(bytes, freed_bytes),
      .ceiling = can_evict ? std::max(ceiling_above(bound), reached - std::min(reached, freed_bytes / 2)) : max_data,
      .can_evict = can_evict};
}

}  // namespace mneme::node
