#include "core/service/transactions/commit_attempt.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <tuple>

#include "core/base/check.h"
#include "core/kv/replies/errors.h"
#include "core/kv/stored/totals.h"
#include "core/store/probes.h"

namespace mneme::node {

using replica::Request;

namespace {

// The keys of a transaction may always have this many bytes together.
constexpr size_t kLeastKeyBytes = limits::kMaxValueBytes / 2;
constexpr size_t kBytesOfFetchedField = 48;  // in the coordinator's tree
constexpr size_t kBytesOfWantedPart = 48;
constexpr size_t kSharesOfParticipant = 3;
constexpr size_t kBytesOfCopy = 384;  // The overhead of each key in the coordinator's tables.

// Used to drop duplicate parts. If a hash collision drops another part, the unit misses that part again, and then it
// comes first.
uint64_t hash_of(const kv::WantedPart& part) {
  const uint64_t kind =
      fold(fold(part.database, static_cast<uint64_t>(part.extent)), static_cast<uint64_t>(part.order));
  const uint64_t place = fold(fold(part.number, static_cast<uint64_t>(part.offset)), part.count);
  return xxh3(part.name, xxh3(part.key, fold(kind, place)));
}

}  // namespace

kv::KeyReleases CommitAttempt::releases(bool with_changes) const {
  kv::KeyReleases all;
  if (is_escalated_ && with_changes)
    for (const auto& [key, changes] : changes_) all.push_back({key, 0, changes});
  for (const auto& [key, lock_id] : lock_ids_) {
    const auto changed = with_changes ? changes_.find(key) : changes_.end();
    all.push_back({key, lock_id, changed != changes_.end() ? std::string_view(changed->second) : std::string_view()});
  }
  return all;
}

void CommitAttempt::plan(const OwnerOfKey& owner_of) {
  if (!has_home_answered_ && gatherings_ > 0)
    askings_[home_] = {.fetch = {.scripts = wanted_scripts_}, .prepares = !is_escalated_};
  // Longer entries would hold up their shards.
  const size_t bytes_of_round = context_.tuning.wanted_bytes / 2 + 8 * kBytesOfWantedPart;
  for (size_t bytes = 0, parts = 0; !wanted_.empty() && bytes < bytes_of_round && parts < parts_of_round_; ++parts) {
    kv::WantedPart& part = wanted_.front();
    bytes += part.key.size() + kBytesOfWantedPart;
    const GroupId group = owner_of(part.key);
    Asking& asking = askings_[group];
    if (!is_escalated_) {
      const auto [lock_id, is_new] = lock_ids_.try_emplace(part.key);
      key_bytes_ += is_new ? part.key.size() + kBytesOfWantedPart : 0;
      if (lock_id->second == 0) asking.keys.push_back(part.key);
      asking.prepares |= lock_id->second == 0 || !clocks_.has(group);
    }
    asking.fetch.parts.push_back(std::move(part));
    wanted_.pop_front();
  }
  // A unit that keeps missing walks through a large value, so the windows grow. Many windows share that growth.
  const size_t growth = size_t{1} << std::min<size_t>(gatherings_ / 2, 8);
  size_t parts = 0;
  for (const auto& [group, asking] : askings_) parts += asking.fetch.parts.size();
  const size_t bytes_left = context_.max_bytes - std::min(context_.max_bytes, fetched_bytes_);
  for (auto& [group, asking] : askings_) {
    asking.fetch.transaction = id_;
    const auto windows = static_cast<size_t>(
        std::ranges::count(asking.fetch.parts, kv::WantedPart::Extent::kWindow, &kv::WantedPart::extent));
    asking.fetch.margin_bytes = context_.tuning.page_bytes / 4 * std::max<size_t>(growth / (1 + windows / 4), 1);
    // Many small transactions run at once, and one node may lead all their shards. So each participant gets only a few
    // times its share.
    const size_t share = bytes_left * kSharesOfParticipant * (asking.fetch.parts.size() + 1) / (parts + 1);
    asking.fetch.max_bytes = is_large_ ? bytes_left : std::min(bytes_left, share);
  }
}

// PREPARE and FETCH go in one batch, so only the replica that answers reads the values.
void CommitAttempt::add_requests(const Asking& asking, std::deque<Request>& requests) const {
  if (asking.prepares) {
    std::vector<std::string> words{"mneme.lend", kv::encode_word(kv::Claim{id_, age_})};
    words.insert(words.end(), asking.keys.begin(), asking.keys.end());
    requests.emplace_back(words);
  }
  std::vector<std::string> fetch{"mneme.fetch", kv::encode_word(asking.fetch), "brief"};
  requests.emplace_back(fetch);
}

CommitAttempt::Answer CommitAttempt::take(GroupId group, const Asking& asking, std::deque<Request>& requests,
                                          ShardClocks::RoundTrip trip) {
  if (!asking.prepares) return take_fetched(group, asking.fetch, requests.back());
  if (requests.front().refusal.is(kv::Refusal::kRestoring)) return Answer::kRestoring;
  const auto reply = reply_of<kv::PrepareReply>(requests.front());
  if (!reply) return Answer::kAskAgain;
  context_.participant_info.newest_age = std::max(context_.participant_info.newest_age, reply->newest_age);
  context_.participant_info.note_round(group, reply->round);
  if (reply->verdict != kv::PrepareVerdict::kTake) {
    for (const std::string& key : asking.keys) refused_keys_.push_back(kv::hash_of_key(key));
    return reply->verdict == kv::PrepareVerdict::kWait ? Answer::kWait : Answer::kGiveWay;
  }
  clocks_.add(group, *reply, trip);
  const Answer answer = take_fetched(group, asking.fetch, requests.back());
  // Only a key that exists advances the clock. If an absent key did, a script that names keys after its TIME would
  // never have all of them. Nor would a script that asks for all jobs that are due, so the clock stops after a few
  // rounds.
  constexpr size_t kRoundsWithClock = 8;
  const auto exists = [this](const kv::WantedPart& part) {
    const auto value = fetched_.values.find({part.key, part.database});
    return part.extent == kv::WantedPart::Extent::kFirst && value != fetched_.values.end() && value->second.exists();
  };
  if (gatherings_ <= 1 || (gatherings_ <= kRoundsWithClock && std::ranges::any_of(asking.fetch.parts, exists)))
    clocks_.advance(group, *reply);
  fetched_.clock = clocks_.now();
  return answer;
}

CommitAttempt::Answer CommitAttempt::take_fetched(GroupId group, const kv::Fetch& fetch, Request& request) {
  const auto too_long = [this](size_t limit) {
    exceeded_ = {kv::Refusal::kOverFetchedBytes, limit};
    return Answer::kTooLong;
  };
  // A split has created this shard since the locks were taken.
  if (is_escalated_ && !shard_locks_.contains(group)) return Answer::kBroken;
  if (request.refusal.is_over_budget()) {
    if (fetch.max_bytes <= kv::kMaxFetchBytes) return too_long(context_.max_bytes);
    if (fetch.parts.size() <= 1) return too_long(kv::kMaxFetchBytes);
    parts_of_round_ = (fetch.parts.size() + 3) / 4;
    return Answer::kAskAgain;
  }
  auto reply = reply_of<kv::FetchReply>(request);
  if (!reply) return Answer::kAskAgain;
  if (fetched_bytes_ + request.text.size() > context_.max_bytes) return too_long(context_.max_bytes);
  fetched_bytes_ += request.text.size();
  if (reply->excerpts.size() != fetch.parts.size()) return Answer::kBroken;
  for (size_t at = 0; const kv::WantedPart& part : fetch.parts) {
    kv::Excerpt& excerpt = reply->excerpts[at++];
    uint64_t& lock_id = is_escalated_ ? shard_locks_.at(group).lock_id : lock_ids_[part.key];
    if (lock_id != 0 && lock_id != excerpt.lock_id) return Answer::kBroken;
    lock_id = excerpt.lock_id;
    const auto value = fetched_.values.try_emplace({part.key, part.database}, clocks_.shift_ms(group)).first;
    const size_t fields = value->second.fields();
    if (!value->second.add(std::move(excerpt))) return Answer::kBroken;
    fetched_bytes_ += kBytesOfFetchedField * (value->second.fields() - fields);
    if (part.extent == kv::WantedPart::Extent::kWindow) context_.probes.reached(Probe::window_fetched);
  }
  for (kv::ScriptEntry& entry : reply->scripts) fetched_.scripts[entry.name] = std::move(entry.value);
  has_home_answered_ |= group == home_ && gatherings_ > 0;
  // Without a bound on their number, the keys themselves could fill the memory.
  const size_t bytes_of_copies = is_escalated_ ? kBytesOfCopy * fetched_.values.size() : 0;
  return fetched_bytes_ + bytes_of_copies > context_.max_bytes ? too_long(context_.max_bytes) : Answer::kTaken;
}

void CommitAttempt::want(std::vector<kv::WantedPart> parts, std::vector<kv::WantedScript> scripts) {
  CHECK(state_ == State::kOpen);
  CHECK(scripts.empty() || gatherings_ == 0);
  size_t wanted_bytes = 0;
  std::set<uint64_t> seen;
  std::erase_if(parts, [&](const kv::WantedPart& part) {
    if (!seen.insert(hash_of(part)).second) return true;
    const bool is_first = wanted_bytes == 0;  // The first part is always kept, even if it names a very long member.
    wanted_bytes +=
        part.name.size() + (part.extent != kv::WantedPart::Extent::kFirst ? part.key.size() + kBytesOfWantedPart : 0);
    return !is_first && wanted_bytes > context_.tuning.wanted_bytes;
  });
  ++gatherings_;
  wanted_.assign(std::make_move_iterator(parts.begin()), std::make_move_iterator(parts.end()));
  wanted_scripts_ = std::move(scripts);
}

bool CommitAttempt::has_too_many_keys() {
  const size_t max_key_bytes = std::max(kLeastKeyBytes, 2 * kBytesOfWantedPart * context_.max_keys);
  const auto is_new = [this](const kv::WantedPart& part) { return !lock_ids_.contains(part.key); };
  const size_t later =
      lock_ids_.size() + wanted_.size() > context_.max_keys ? std::ranges::count_if(wanted_, is_new) : 0;
  if (lock_ids_.size() + later <= context_.max_keys && key_bytes_ <= max_key_bytes) return false;
  const size_t of_this_length = max_key_bytes / (key_bytes_ / lock_ids_.size());
  exceeded_ = {kv::Refusal::kOverLockedKeys, std::min(context_.max_keys, of_this_length)};
  return true;
}

std::optional<ShardBatches> CommitAttempt::ask(const OwnerOfKey& owner_of) {
  CHECK(state_ == State::kOpen);  // a key that is locked after COMMIT would not be in its commit record
  plan(owner_of);
  if (!is_escalated_ && has_too_many_keys()) return std::nullopt;
  ShardBatches batches;
  for (const auto& [group, asking] : askings_) add_requests(asking, batches[group]);
  return batches;
}

ShardBatches CommitAttempt::ask_for_shards(const shard::Map& map, bool passes_restore) {
  CHECK(!is_escalated_);
  CHECK(lock_ids_.empty());  // no transaction has both kinds of locks
  is_escalated_ = true;
  const kv::Claim claim{id_, age_};
  ShardBatches batches;
  for (const auto& [group, shard] : map.shards()) {
    if (shard.slots.empty()) continue;
    shard_locks_[group] = {shard.slots};
    key_bytes_ += kBytesOfWantedPart + sizeof(shard::SlotRange) * shard.slots.ranges().size();
    batches[group].emplace_back(
        std::vector<std::string>{"mneme.lock", kv::encode_word(kv::ShardClaim{claim, shard.slots, passes_restore})});
  }
  if (!shard_locks_.contains(id_.primary)) {
    // Learns the primary's round.
    batches[id_.primary].emplace_back(std::vector<std::string>{"mneme.lend", kv::encode_word(claim)});
    home_ = map.owner_of(0);
  }
  return batches;
}

CommitAttempt::Answer CommitAttempt::take_shard(GroupId group, const Request& request, ShardClocks::RoundTrip trip) {
  if (request.refusal.is(kv::Refusal::kRestoring)) return Answer::kRestoring;
  if (request.refusal.is(kv::Refusal::kWrongShard)) return Answer::kBroken;
  const bool has_keys = shard_locks_.contains(group);
  const std::optional<kv::ShardLockReply> reply =
      has_keys ? reply_of<kv::ShardLockReply>(request)
               : reply_of<kv::PrepareReply>(request).transform(
                     [](const kv::PrepareReply& one) { return kv::ShardLockReply{one}; });
  if (!reply) return Answer::kAskAgain;
  context_.participant_info.newest_age = std::max(context_.participant_info.newest_age, reply->prepared.newest_age);
  context_.participant_info.note_round(group, reply->prepared.round);
  if (reply->prepared.verdict != kv::PrepareVerdict::kTake) {
    shard_locks_.erase(group);
    if (blocker_.lock_id == 0) blocker_ = {.group = group, .lock_id = reply->lock_id};
    return Answer::kGiveWay;
  }
  if (has_keys) {
    shard_locks_.at(group).lock_id = reply->lock_id;
    clocks_.add(group, reply->prepared, trip);
    clocks_.advance(group, reply->prepared);
    fetched_.shards.push_back({shard_locks_.at(group).slots, clocks_.shift_ms(group)});
    fetched_.clock = clocks_.now();
  }
  // COMMIT would be refused, after all the work.
  return group == id_.primary && reply->prepared.round != id_.round ? Answer::kGiveWay : Answer::kTaken;
}

CommitAttempt::Answer CommitAttempt::take_shards(const ShardBatches& answered, ShardClocks::RoundTrip trip,
                                                 GroupId timekeeper) {
  CHECK(is_escalated_);
  Answer worst = Answer::kTaken;
  bool has_silent_shard = false;
  auto groups = std::ranges::to<std::vector>(std::views::keys(answered));
  std::ranges::stable_partition(groups, [&](GroupId group) { return group == timekeeper; });
  for (const GroupId group : groups) {
    const Answer answer = take_shard(group, answered.at(group).front(), trip);
    has_silent_shard |= answer == Answer::kAskAgain;
    worst = std::max(worst, answer);
  }
  // While a shard is silent, a claim would hold other transactions back in vain.
  return has_silent_shard && worst == Answer::kGiveWay ? Answer::kAskAgain : worst;
}

CommitAttempt::Answer CommitAttempt::take(ShardBatches& answered, ShardClocks::RoundTrip trip) {
  CHECK(answered.size() == askings_.size());
  refused_keys_.clear();
  Answer worst = Answer::kTaken;
  for (auto& [group, asking] : std::exchange(askings_, {})) {
    const Answer answer = take(group, asking, answered.at(group), trip);
    if (answer > worst) blocker_ = {group, std::move(asking.keys)};
    worst = std::max(worst, answer);
    if (answer != Answer::kTaken) std::ranges::move(asking.fetch.parts, std::back_inserter(wanted_));
  }
  return worst;
}

Request CommitAttempt::commit(std::map<std::string, std::string> changes, kv::Commit rest,
                              std::optional<std::string_view> first_key, const kv::CommandMeta& meta) {
  CHECK(state_ == State::kOpen);
  CHECK(wanted_.empty());
  CHECK(askings_.empty());
  CHECK(has_home_answered_);
  for (const auto& [key, change] : changes)
    CHECK(is_escalated_ || lock_ids_.contains(key));  // releases() has only these
  CHECK(is_escalated_ || !rest.shards.has_changes());
  changes_ = std::move(changes);
  shard_changes_ = rest.shards;
  if (!changes_.empty() || shard_changes_.has_changes() || meta.session) state_ = State::kInDoubt;
  for (const auto& [group, lock] : shard_locks_) rest.shards.locks.push_back(lock);
  rest.transaction = id_;
  rest.releases = releases(/*with_changes=*/true);
  const std::string word = kv::encode_word(rest);
  std::vector<std::string_view> words{"mneme.run", word};
  if (first_key) words.push_back(*first_key);
  Request run(*kv::store_commands().find(words[0]), words,
              {.session = meta.session, .sequence = meta.sequence, .ack = meta.ack});
  run.keep_args();
  return run;
}

CommitAttempt::State CommitAttempt::take_commit(const Request& run) {
  CHECK(run.outcome != replica::Outcome::kPending);
  CHECK(state_ == State::kOpen || state_ == State::kInDoubt);
  if (run.outcome == replica::Outcome::kUnknown) return state_;
  state_ = State::kOpen;
  if (auto reply = reply_of<kv::CommitReply>(run); reply && reply->transaction == id_) {
    context_.participant_info.note_round(id_.primary, reply->round);
    is_unlocked_ = std::move(reply->is_unlocked);
    state_ = reply->round == id_.round ? State::kCommitted : State::kOldRound;
  }
  return state_;
}

Unlocking CommitAttempt::unlock(kv::Age reserving) const {
  CHECK(state_ != State::kCommitted || reserving == 0);
  if (state_ == State::kInDoubt) return {};  // the participants will ask the primary
  kv::Unlock all{id_, reserving};
  if (state_ == State::kCommitted) all.shards = shard_changes_;
  for (const auto& [group, lock] : shard_locks_) all.shards.locks.push_back(lock);
  for (size_t at = 0; const kv::KeyRelease& one : releases(state_ == State::kCommitted)) {
    if (at >= is_unlocked_.size() || is_unlocked_[at] == 0) all.releases.push_back(one);
    ++at;
  }
  return Unlocking(std::move(all));
}

}  // namespace mneme::node
