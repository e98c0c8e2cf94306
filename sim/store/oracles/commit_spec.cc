#include "sim/store/oracles/commit_spec.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/kv/entries/internal.h"

namespace mneme::sim {

namespace {

// A hash of the changes that the shard with these slots must apply; 0 if there are none.
uint64_t hash_of_changes(const kv::KeyReleases& releases, const kv::ShardReleases& shards, const shard::SlotSet& slots,
                         const shard::SlotRules& rules) {
  uint64_t sum =
      shards.has_changes() ? xxh3(kv::encode_word(kv::CommitRecord{{}, {{{}}, shards.scripts, shards.commands}})) : 0;
  for (const kv::KeyRelease& one : releases)
    if (slots.contains(rules.slot_of(one.key)) && !one.changes.empty()) sum += xxh3(one.changes, xxh3(one.key));
  return sum;
}

}  // namespace

// The commands of an entry, which must outlive this object.
struct CommitSpec::Step {
  Step(GroupId group, std::span<const Seal::Command> batch, const After& after) : group(group), after(after) {
    for (const Seal::Command& args : batch) {
      if (args.size() > 1 && args[0].starts_with("mneme.")) add(args[0].substr(std::size("mneme")), args);
      ++commands;
    }
  }

  void add(std::string_view name, std::span<const std::string_view> args) {
    if (name == "lend")
      prepares.push_back({kv::decode_word<kv::Claim>(args[1]).value(), {args.begin() + 2, args.end()}});
    if (name == "lock") shard_claims.push_back(kv::decode_word<kv::ShardClaim>(args[1]).value().claim);
    if (name == "return") releases.push_back(kv::decode_word<kv::Unlock>(args[1]).value());
    if (name == "resolve") resolved.push_back(kv::decode_word<kv::TransactionId>(args[1]).value());
    if (name == "barrier") barriers.push_back(kv::decode_word<kv::BarrierChange>(args[1]).value());
    if (name == "divide") split = kv::SplitRequest::decode(args[1]).value();
    if (name == "paid")
      for (const std::string_view word : args.subspan(1))
        finished.insert(kv::decode_word<kv::TransactionId>(word).value());
    if (name != "run") return;
    const kv::Commit& commit = commits.emplace_back(kv::decode_word<kv::Commit>(args[1]).value());
    finished.insert(commit.finished.begin(), commit.finished.end());
  }

  bool owns(std::string_view key) const { return after.shard.slots.contains(after.shard.rules.slot_of(key)); }

  // Returns the first part of `messages` that may end this lock, or null if there is none.
  static const kv::KeyRelease* release_in(const auto& messages, std::string_view key, const kv::Lock& lock) {
    for (const auto& message : messages)
      for (const kv::KeyRelease& one : message.releases)
        if (message.transaction == lock.transaction && one.key == key &&
            (one.lock_id == lock.lock_id || (one.lock_id == 0 && one.changes.empty())))
          return &one;
    return nullptr;
  }

  struct Prepare {
    kv::Claim claim;
    std::set<std::string_view> keys;
  };

  GroupId group;
  const After& after;
  size_t commands = 0;
  std::vector<Prepare> prepares;
  std::vector<kv::Claim> shard_claims;
  std::vector<kv::Commit> commits;
  std::vector<kv::Unlock> releases;
  std::vector<kv::TransactionId> resolved;
  std::set<kv::TransactionId> finished;
  std::vector<kv::BarrierChange> barriers;
  std::optional<kv::SplitRequest> split;
  bool is_barred = false;  // throughout the entry
};

Violation CommitSpec::applied(GroupId group, const raft::Entry& entry, const After& after) {
  Shard& shard = shards_[group];
  has_missed_entry_ |= std::exchange(shard.applied, entry.index).next() != entry.index;
  if (has_missed_entry_) return {};
  std::vector<Seal::Command> batch = commands_of(entry);
  if (shard.seal.stops(batch)) batch.clear();
  for (const Seal::Command& command : batch) shard.seal.apply(command, shard.has_begun);
  shard.has_begun = after.shard.begun();
  Step step(group, batch, after);
  Violation wrong = check_barriers(shard, step);
  follow_split(shard, step);
  if (!wrong) wrong = check_round(shard, step);
  if (!wrong) wrong = check_commits(shard, step);
  if (!wrong) wrong = check_unlocks(shard, step);
  if (!wrong) wrong = check_locks(shard, step);
  if (!wrong) wrong = check_shard_lock(shard, step);
  const kv::Lock* shard_lock = after.commits.locks.of_shard();
  shard.shard_lock = shard_lock != nullptr ? std::optional(*shard_lock) : std::nullopt;
  shard.slots = after.shard.slots;
  shard.locks = after.commits.locks.all();
  shard.last_lock_id = after.commits.locks.last_lock_id();
  shard.round = after.commits.round();
  if (!wrong) wrong = check_forgetting(shard, step);
  return wrong ? fmt::format("at index {}, group {} {}", entry.index, group, *wrong) : wrong;
}

// The child's first entry shows whether it has got this state.
void CommitSpec::follow_split(Shard& shard, const Step& step) {
  if (!step.split || step.after.shard.slots_epoch != step.split->epoch.next() || shards_[step.split->child].applied)
    return;
  Shard& child = shards_[step.split->child] = {.applied = LogIndex(1),
                                               .last_lock_id = shard.last_lock_id,
                                               .barriers = shard.barriers,
                                               .shard_lock = shard.shard_lock,
                                               .slots = shard.slots};
  child.slots.remove(step.after.shard.slots);
  std::erase_if(shard.locks,
                [&](const auto& lock) { return !step.owns(lock.first) && child.locks.insert(lock).second; });
}

Violation CommitSpec::check_barriers(Shard& shard, Step& step) {
  const int64_t now_ms = step.after.log_time_ms;
  std::erase_if(shard.barriers, [&](const auto& one) { return one.second.until_ms <= now_ms; });
  step.is_barred = !shard.barriers.empty() && step.barriers.empty();
  for (const auto& [id, duration_ms, stops_writes] : step.barriers) {
    if (duration_ms == 0)
      shard.barriers.erase(id);
    else
      shard.barriers.try_emplace(id, now_ms + static_cast<int64_t>(duration_ms), stops_writes);
  }
  const kv::Locks& locks = step.after.commits.locks;
  const bool stands = locks.judge({}, 0, {}, now_ms) == kv::PrepareVerdict::kGiveWay;
  const bool is_sealed = shard.seal.attempt != 0;
  if (locks.seal() != shard.seal.attempt)
    return fmt::format("has the seal {} instead of {}", locks.seal(), shard.seal.attempt);
  if (stands != (is_sealed || !shard.barriers.empty()))
    return stands ? "has a barrier that has ended" : "has lost a barrier";
  const bool stops_writes =
      is_sealed || std::ranges::any_of(shard.barriers, [](const auto& one) { return one.second.stops_writes; });
  if (locks.stops_writes(now_ms) == stops_writes) return {};
  return stops_writes ? "admits writes through a barrier" : "stops writes without a barrier for them";
}

Violation CommitSpec::check_round(const Shard& shard, const Step& step) {
  const uint64_t round = step.after.commits.round();
  if (round < shard.round || round > shard.round + step.resolved.size())
    return fmt::format("goes from round {} to {} with {} RESOLVE", shard.round, round, step.resolved.size());
  // The only command of an entry is never deferred.
  if (step.commands == 1 && !step.resolved.empty() && step.resolved[0].round >= round &&
      !shard.records.contains(step.resolved[0]))
    return fmt::format("lets a participant abort a transaction that can still commit in round {}", round);
  return {};
}

Violation CommitSpec::check_commits(Shard& shard, const Step& step) {
  for (const auto& [transaction, record] : step.after.commits.records()) {
    if (shard.records.contains(transaction)) continue;
    const auto run = std::ranges::find(step.commits, transaction, &kv::Commit::transaction);
    if (run == step.commits.end() || transaction.primary != step.group) return "has a commit record without its RUN";
    if (transaction.round < shard.round || transaction.round > step.after.commits.round())
      return fmt::format("commits a transaction of round {} in round {}", transaction.round, shard.round);
    if (!run->shards.locks.empty()) {
      if (const Violation wrong = take_escalation(shard, *run, *record)) return wrong;
      continue;
    }
    kv::KeyReleases foreign;
    for (const kv::KeyRelease& one : run->releases) {
      const LockName name(one.key, one.lock_id);
      if (!is_locked(name) && !shard.applied_early.contains(name))
        return fmt::format("commits a transaction that has lost its lock on {:?}", one.key);
      if (step.owns(one.key) || one.changes.empty()) continue;
      foreign.push_back(one);
      shard.records[transaction].push_back(name);
      committed_[name] = xxh3(one.changes);
    }
    if (*record != kv::encode_word(kv::CommitRecord{foreign}))
      return "has a commit record with other changes than its RUN";
  }
  for (const auto& [name, hash] : std::exchange(shard.applied_early, {}))
    if (const auto change = committed_.extract(name); !change || change.mapped() != hash)
      return fmt::format("has no commit record for a change of {:?} that a participant has applied", name.first);
  for (const ShardUnlock& unlock : std::exchange(shard.unlocked_early, {})) {
    if (!escalations_.contains(unlock.transaction) && unlock.changes != 0)
      return "has no commit record for changes that a locked shard has applied";
    if (const Violation wrong = judge_unlock(unlock)) return wrong;
  }
  return {};
}

Violation CommitSpec::take_escalation(Shard& primary, const kv::Commit& commit, const std::string& record) {
  shard::SlotSet locked;
  for (const auto& [group, shard] : shards_)
    if (shard.shard_lock && shard.shard_lock->transaction == commit.transaction) locked.add(shard.slots);
  for (const ShardUnlock& unlock : primary.unlocked_early)
    if (unlock.transaction == commit.transaction) locked.add(unlock.slots);
  if (locked.size() != kSlots)
    return fmt::format("commits a transaction that has locked only the slots {}", locked.text());
  kv::CommitRecord expected{commit.releases, commit.shards};
  std::erase_if(expected.releases, [](const kv::KeyRelease& one) { return one.changes.empty(); });
  if (record != kv::encode_word(expected)) return "has a commit record with other changes than its RUN";
  primary.records[commit.transaction] = {};
  escalations_[commit.transaction] = {record};
  return {};
}

Violation CommitSpec::judge_unlock(const ShardUnlock& unlock) {
  const auto escalation = escalations_.find(unlock.transaction);
  if (escalation == escalations_.end()) return {};
  shard::SlotSet& pending = escalation->second.pending;
  // This unlock ends a LOCK that has come again.
  if (!pending.contains(unlock.slots.nth(0)) && unlock.changes == 0) return {};
  const kv::CommitRecord record = kv::decode_word<kv::CommitRecord>(escalation->second.record).value();
  if (!pending.contains(unlock.slots.nth(0)) ||
      unlock.changes != hash_of_changes(record.releases, record.shards, unlock.slots, unlock.rules))
    return fmt::format("the slots {} are unlocked with other changes than group {} has committed", unlock.slots.text(),
                       unlock.transaction.primary);
  pending.remove(unlock.slots);
  return {};
}

Violation CommitSpec::check_shard_lock(const Shard& shard, const Step& step) {
  const kv::Lock* now = step.after.commits.locks.of_shard();
  if (now != nullptr && !step.after.commits.locks.all().empty()) return "has locks on keys beside a shard lock";
  const bool has_stayed = now != nullptr && shard.shard_lock && shard.shard_lock->lock_id == now->lock_id;
  if (now != nullptr && !has_stayed) {
    if (std::ranges::count(step.shard_claims, now->transaction, &kv::Claim::transaction) == 0)
      return "is locked without a LOCK";
    if (now->lock_id <= shard.last_lock_id)
      return fmt::format("is locked with id {}, which is not unique", now->lock_id);
    if (step.is_barred) return "is locked while a barrier stands";
  }
  if (!shard.shard_lock || has_stayed) return {};

  const kv::Lock& lock = *shard.shard_lock;
  const auto ending = std::ranges::find_if(step.releases, [&](const kv::Unlock& one) {
    if (one.transaction != lock.transaction || one.shards.locks.empty()) return false;
    const auto& [slots, lock_id] = one.shards.locks.front();
    return slots == step.after.shard.slots && (lock_id == 0 || lock_id == lock.lock_id);
  });
  if (ending == step.releases.end()) return "has lost its shard lock without a valid RETURN";
  const kv::ShardState& state = step.after.shard;
  const ShardUnlock unlock{lock.transaction, state.slots, state.rules,
                           hash_of_changes(ending->releases, ending->shards, state.slots, state.rules)};
  if (escalations_.contains(lock.transaction)) return judge_unlock(unlock);
  // The UNLOCK of a resolution has no lock id.
  if (ending->shards.locks.front().lock_id != 0) shards_[lock.transaction.primary].unlocked_early.push_back(unlock);
  return {};
}

Violation CommitSpec::check_unlocks(const Shard& shard, const Step& step) {
  for (const auto& [key, lock] : shard.locks) {
    const kv::Lock* now = step.after.commits.locks.find(key);
    if (now != nullptr && now->lock_id == lock.lock_id) {
      if (now->transaction == lock.transaction && now->age == lock.age && now->at_ms == lock.at_ms) continue;
      return fmt::format("changes its lock on {:?}", key);
    }
    if (Step::release_in(step.commits, key, lock) != nullptr && lock.transaction.round >= shard.round) continue;
    const kv::KeyRelease* release = Step::release_in(step.releases, key, lock);
    if (release == nullptr)
      return fmt::format("has lost lock {} on {:?} without a valid RUN or RETURN", lock.lock_id, key);
    const auto change = committed_.extract({key, lock.lock_id});
    if (change && change.mapped() != xxh3(release->changes))
      return fmt::format("unlocks {:?} without the change that group {} has committed", key, lock.transaction.primary);
    if (!change && !release->changes.empty())
      shards_[lock.transaction.primary].applied_early[{key, lock.lock_id}] = xxh3(release->changes);
  }
  return {};
}

Violation CommitSpec::check_locks(const Shard& shard, const Step& step) {
  const kv::Locks& locks = step.after.commits.locks;
  if (locks.last_lock_id() < shard.last_lock_id) return fmt::format("will give lock id {} again", shard.last_lock_id);
  for (const auto& [key, lock] : locks.all()) {
    if (!step.owns(key)) return fmt::format("has a lock on {:?}, a key of another shard", key);
    if (const auto old = shard.locks.find(key); old != shard.locks.end() && old->second.lock_id == lock.lock_id)
      continue;
    const auto asks = [&](const Step::Prepare& one) {
      return one.claim.transaction == lock.transaction && one.keys.contains(key);
    };
    if (std::ranges::none_of(step.prepares, asks)) return fmt::format("locks {:?} without a LEND", key);
    if (lock.lock_id <= shard.last_lock_id || lock.lock_id > locks.last_lock_id())
      return fmt::format("locks {:?} with id {}, which is not unique", key, lock.lock_id);
    if (step.is_barred) return fmt::format("locks {:?} while a barrier stands", key);
  }
  for (const Step::Prepare& prepare : step.prepares)
    may_wait_[{prepare.claim.transaction, step.group}] |= std::ranges::none_of(prepare.keys, [&](std::string_view key) {
      const kv::Lock* lock = locks.find(key);
      return lock != nullptr && lock->lock_id <= shard.last_lock_id && lock->age < prepare.claim.age;
    });
  return {};
}

Violation CommitSpec::check_forgetting(Shard& shard, const Step& step) {
  const auto is_forgotten = [&](const auto& record) { return !step.after.commits.records().contains(record.first); };
  for (const auto& record : shard.records) {
    if (!is_forgotten(record)) continue;
    if (!step.finished.contains(record.first)) return "drops a commit record without PAID";
    if (const auto escalation = escalations_.extract(record.first); escalation && !escalation.mapped().pending.empty())
      return fmt::format("drops a commit record before the slots {} have their changes",
                         escalation.mapped().pending.text());
    for (const LockName& name : record.second)
      if (committed_.contains(name)) return fmt::format("drops a commit record before {:?} has its change", name.first);
  }
  std::erase_if(shard.records, is_forgotten);
  return {};
}

bool CommitSpec::is_locked(const LockName& name) const {
  return std::ranges::any_of(shards_, [&](const auto& shard) {
    const auto lock = shard.second.locks.find(name.first);
    return lock != shard.second.locks.end() && lock->second.lock_id == name.second;
  });
}

Violation CommitSpec::waits(const kv::TransactionId& transaction, GroupId participant) const {
  const auto known = may_wait_.find({transaction, participant});
  if (has_missed_entry_ || known == may_wait_.end() || known->second) return {};
  return fmt::format("a transaction of n{} keeps its locks while it waits for an older one in group {}",
                     transaction.coordinator, participant);
}

}  // namespace mneme::sim
