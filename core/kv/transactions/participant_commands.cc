// The commands that participants and primaries execute. messages.h lists them, and two_phase_commit.h has the protocol.
//
// A unit that misses is undone, but CommitState has no undo. So each function changes that state last.
#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/scripting/libraries.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/table/changed_keys.h"
#include "core/kv/table/index_feed.h"
#include "core/kv/table/reading.h"
#include "core/kv/transactions/changes.h"
#include "core/kv/transactions/excerpts.h"
#include "core/store/probes.h"

namespace mneme::kv {

namespace {

constexpr std::string_view kMalformedStep = "ERR the command of a loan is malformed";

bool serves_keys(const Store& store, Args keys) {
  return std::ranges::all_of(keys, [&](std::string_view key) { return store.serves(key); });
}

PrepareReply reply_with(PrepareVerdict verdict, RunningUnit& unit) {
  const Table& table = unit.table;
  return {verdict,
          table.commits.locks.newest_age(),
          table.commits.round(),
          table.log_time_ms(),
          table.wall_minus_log_ms(),
          unit.script_time_us()};
}

void prepare_keys(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const auto claim = decode_word<Claim>(args[1]);
  const Args keys = args.subspan(2);
  if (!claim) return protocol::put_error(out, kMalformedStep);
  if (!serves_keys(table, keys)) return table.refuse({Refusal::kWrongShard}, out);
  if (table.restore_mark.is_loading) return table.refuse({Refusal::kRestoring}, out);
  Locks& locks = table.commits.locks;
  PrepareVerdict verdict = locks.prepare(claim->transaction, claim->age, keys, table.log_time_ms());
  // In the meta group: a command from before the upgrade has reached only some shards.
  if (!table.commits.order.pending().empty()) verdict = PrepareVerdict::kGiveWay;
  // Replicas of earlier releases report a key as changed when it is locked, and all must report the same.
  if (verdict == PrepareVerdict::kTake && !unit.rules().effects_at_participants)
    for (const std::string_view key : keys)
      table.recent_changes.add(table.clock, key, table.tuning->recent_change_bytes);
  protocol::put_bulk(out, encode_word(reply_with(verdict, unit)));
}

void lock_shard(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const auto wanted = decode_word<ShardClaim>(args[1]);
  if (!wanted) return protocol::put_error(out, kMalformedStep);
  if (wanted->slots != table.shard->slots) return table.refuse({Refusal::kWrongShard}, out);
  if (table.restore_mark.is_loading && !wanted->passes_restore) return table.refuse({Refusal::kRestoring}, out);
  table.may_have_pages = true;  // otherwise a checkpoint would not load the lock
  Locks& locks = table.commits.locks;
  const bool is_taken = locks.lock_shard(wanted->claim.transaction, wanted->claim.age, table.log_time_ms());
  const PrepareVerdict verdict = is_taken ? PrepareVerdict::kTake : PrepareVerdict::kGiveWay;
  const Lock* lock = locks.oldest();
  protocol::put_bulk(out, encode_word(ShardLockReply{reply_with(verdict, unit), lock != nullptr ? lock->lock_id : 0}));
}

void await_keys(Args args, Reading& reading, std::string& out) {
  const auto await = decode_word<Await>(args[1]);
  if (!await) return protocol::put_error(out, kMalformedStep);
  const Locks& locks = reading.store.commits.locks;
  const auto& [transaction, age] = await->claim;
  if (await->keeps_locks)
    reading.is_locked = locks.judge(transaction, age, args.subspan(2), reading.now_ms) == PrepareVerdict::kWait;
  else if (age != kAgeOfPlainCommand)
    reading.is_locked = locks.judge(transaction, age, args.subspan(2), reading.now_ms) != PrepareVerdict::kTake;
  else if (await->lock_id == 0)
    reading.is_locked = locks.stops_writes(reading.now_ms);
  else
    reading.is_locked = locks.has_lock_id(await->lock_id);
  protocol::put_ok(out);
}

void add_script_entries(const ScriptTable& scripts, const WantedScript& wanted, std::vector<ScriptEntry>& entries) {
  if (wanted.is_function && wanted.name.empty()) {
    for (const auto& [name, entry] : scripts.all())
      if (!ScriptTable::is_script(name)) entries.push_back({name, *entry.source});
    return;
  }
  for (const std::string& name :
       wanted.is_function ? entries_of_function(scripts.all(), wanted.name) : std::vector<std::string>{wanted.name})
    if (const auto found = scripts.all().find(name); found != scripts.all().end())
      entries.push_back({name, wanted.needs_source ? *found->second.source : std::string()});
}

void fetch_parts(Args args, Reading& reading, std::string& out) {
  Store& store = reading.store;
  const auto fetch = decode_word<Fetch>(args[1]);
  if (!fetch) return protocol::put_error(out, kMalformedStep);
  // The lock of a whole shard is also found for the keys that a split has taken away.
  for (const WantedPart& wanted : fetch->parts)
    if (const Lock* lock = store.commits.locks.find(wanted.key);
        lock == nullptr || lock->transaction != fetch->transaction || !store.serves(wanted.key))
      return store.refuse({Refusal::kWrongShard}, out);
  FetchReply reply;
  const uint64_t max_bytes = std::min<uint64_t>(fetch->max_bytes, kMaxFetchBytes);
  const ExcerptForm form{std::min(fetch->margin_bytes, max_bytes), /*is_brief=*/args.size() > 2};
  auto bytes_left = static_cast<int64_t>(max_bytes);
  for (const WantedPart& wanted : fetch->parts) {
    reply.excerpts.push_back(read_excerpt(store, wanted, form, bytes_left));
    if (bytes_left < 0) return store.refuse({Refusal::kOverMemory, max_bytes}, out);
  }
  for (const WantedScript& wanted : fetch->scripts) add_script_entries(*store.scripts, wanted, reply.scripts);
  protocol::put_bulk(out, encode_word(reply));
}

bool is_still_locked(const Table& table, const TransactionId& transaction, const KeyRelease& release) {
  const Lock* lock = table.commits.locks.find(release.key);
  if (lock == nullptr || lock->transaction != transaction || table.commits.locks.of_shard() != nullptr) return false;
  return lock->lock_id == release.lock_id || (release.lock_id == 0 && release.changes.empty());
}

// A search over several shards must see all changes of a transaction or none (core/search/query/rounds.h).
void tell_indexes(const Table& table, const TransactionId& transaction, const KeyRelease& release) {
  if (table.index_feed && !release.changes.empty())
    table.index_feed->note_transaction(fold(fold(transaction.coordinator.value, transaction.number), transaction.round),
                                       release.key);
}

// Applies the changes and unlocks the keys. Returns false, and leaves the locks, if the unit must be repeated.
bool release_keys(RunningUnit& unit, const TransactionId& transaction, const KeyReleases& releases) {
  Table& table = unit.table;
  table.meter.lift_budget();  // the transaction has committed, so no limit may refuse it
  ChangeApplier changes(unit);
  for (const KeyRelease& release : releases)
    if (is_still_locked(table, transaction, release)) changes.apply(release.key, release.changes);
  changes.add_events();
  if (unit.must_wait()) return false;
  for (const KeyRelease& release : releases) {
    if (!is_still_locked(table, transaction, release)) continue;
    tell_indexes(table, transaction, release);
    table.commits.locks.unlock(release.key, table.log_time_ms());
  }
  return true;
}

// Like release_keys(), for the lock of the whole shard.
bool release_shard(RunningUnit& unit, const Unlock& unlock) {
  Table& table = unit.table;
  const ShardReleases& shards = unlock.shards;
  const Lock* lock = table.commits.locks.of_shard();
  if (lock == nullptr || lock->transaction != unlock.transaction) return true;
  const uint64_t lock_id = shards.locks.front().lock_id;
  if (lock_id != lock->lock_id && (lock_id != 0 || shards.has_changes() || !unlock.releases.empty())) return true;

  table.meter.lift_budget();
  for (const auto& [sha, source] : shards.scripts)
    if (ScriptTable::is_script(sha)) unit.remember_script(sha, source);
  table.databases = limits::kMaxDatabases;  // the coordinator has checked the commands
  for (const ShardCommand& command : shards.commands) {
    const std::vector<std::string_view> words(command.words.begin(), command.words.end());
    std::string ignored;
    const CommandSpec* spec = store_commands().check(words, ignored);
    if (spec == nullptr || !spec->is(kAllKeys) || !spec->is(kWrite)) continue;
    table.database = command.database;
    unit.execute(*spec, words, ignored);
    // A reshard would copy the libraries of its shards in different states.
    if (const auto copied = table.changed_keys.lock(); copied && spec->is(kOrdered)) copied->has_changed_all = true;
  }
  ChangeApplier changes(unit);
  for (const KeyRelease& release : unlock.releases) changes.apply(release.key, release.changes);
  changes.add_events();
  if (unit.must_wait()) return false;
  for (const KeyRelease& release : unlock.releases) tell_indexes(table, unlock.transaction, release);
  table.commits.locks.unlock_shard(/*keeps_claim=*/unlock.reserving != 0, table.log_time_ms());
  return true;
}

void commit_transaction(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const auto commit = decode_word<Commit>(args[1]);
  if (!commit) return protocol::put_error(out, kMalformedStep);
  if (!serves_keys(table, args.subspan(2))) return table.refuse({Refusal::kWrongShard}, out);
  std::string is_unlocked;
  if (commit->transaction.round == table.commits.round()) {
    KeyReleases own;
    CommitRecord commit_record{.shards = commit->shards};
    // An escalated transaction unlocks its primary like any other shard.
    const bool is_escalated = !commit->shards.locks.empty();
    for (const KeyRelease& release : commit->releases) {
      is_unlocked += !is_escalated && table.serves(release.key) ? '\1' : '\0';
      if (is_unlocked.back() != 0)
        own.push_back(release);
      else if (!release.changes.empty())
        commit_record.releases.push_back(release);
    }
    if (!release_keys(unit, commit->transaction, own)) return;
    if (!commit_record.releases.empty() || commit_record.shards.has_changes())
      table.commits.add_record(commit->transaction, encode_word(commit_record));
    for (const auto& [sha, source] : commit->scripts)
      if (ScriptTable::is_script(sha)) unit.remember_script(sha, source);
    CHECK(!unit.must_wait());  // CommitState has no undo
    unit.committed_replies = commit->replies;
    // An empty message stands for the coordinator's messages, so that replicas note a pending delivery.
    if (commit->publishes) unit.effects.messages.emplace_back();
  } else {
    table.cache()->reached(Probe::commit_of_old_round);
  }
  for (const TransactionId& finished : commit->finished) table.commits.forget(finished);
  protocol::put_bulk(out, encode_word(CommitReply{commit->transaction, table.commits.round(), is_unlocked}));
}

void unlock_keys(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const auto returned = decode_word<Unlock>(args[1]);
  if (!returned) return protocol::put_error(out, kMalformedStep);
  if (!std::ranges::all_of(returned->releases, [&](const KeyRelease& one) { return table.serves(one.key); }))
    return table.refuse({Refusal::kWrongShard}, out);
  if (!returned->shards.locks.empty()) {
    // After a split, the sender must also reach the child.
    shard::SlotSet elsewhere = returned->shards.locks.front().slots;
    elsewhere.remove(table.shard->slots);
    if (!elsewhere.empty()) return table.refuse({Refusal::kWrongShard}, out);
    if (release_shard(unit, *returned)) protocol::put_ok(out);
    return;
  }
  if (!release_keys(unit, returned->transaction, returned->releases)) return;
  if (returned->reserving != 0)
    for (const KeyRelease& one : returned->releases)
      table.commits.locks.reserve(one.key, returned->reserving, table.log_time_ms());
  protocol::put_ok(out);
}

void resolve_transaction(Args args, RunningUnit& unit, std::string& out) {
  const auto transaction = decode_word<TransactionId>(args[1]);
  if (!transaction) return protocol::put_error(out, kMalformedStep);
  protocol::put_integer(out, unit.table.commits.resolve(*transaction) ? 1 : 0);
}

void forget_records(Args args, RunningUnit& unit, std::string& out) {
  for (const std::string_view word : args.subspan(1))
    if (const auto transaction = decode_word<TransactionId>(word)) unit.table.commits.forget(*transaction);
  protocol::put_ok(out);
}

void change_barrier(Args args, RunningUnit& unit, std::string& out) {
  constexpr uint64_t kLongestBarrierMs = 60'000;
  const auto change = decode_word<BarrierChange>(args[1]);
  if (!change || change->duration_ms > kLongestBarrierMs) return protocol::put_error(out, kMalformedStep);
  Locks& locks = unit.table.commits.locks;
  const Barrier barrier{unit.table.log_time_ms() + static_cast<int64_t>(change->duration_ms), change->stops_writes};
  const int64_t until_ms =
      change->duration_ms == 0 ? locks.lift_barrier(change->id) : locks.raise_barrier(change->id, barrier);
  const Lock* oldest = locks.oldest();
  protocol::put_bulk(out, encode_word(BarrierReply{until_ms, unit.table.shard->slots.size(),
                                                   oldest != nullptr ? oldest->lock_id : 0}));
}

}  // namespace

std::span<const CommandSpec> commit_commands() {
  constexpr CommandFlags kStep = kInternal | kCommitStep | kNoScript | kVersion4;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.await", -2, kStep | kRead, 2, -1, 1, "mneme", "0.2.0", "Waits until keys are no longer locked", await_keys},
    {"mneme.barrier", 2, kStep | kWrite | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Stops cross-shard transactions for a while, or admits them again", change_barrier},
    {"mneme.fetch", -2, kStep | kRead | kLongArgument | kLongReply | kReturnsAnyValue | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Returns parts of locked keys", fetch_parts},
    {"mneme.paid", -2, kStep | kWrite | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Drops finished commit records", forget_records},
    {"mneme.lend", -2, kStep | kWrite, 2, -1, 1, "mneme", "0.2.0", "Locks keys for a transaction", prepare_keys},
    {"mneme.lock", 2, kStep | kWrite | kNoMulti | kVersion6, 0, 0, 0, "mneme", "0.4.0", "Locks the whole shard for a transaction", lock_shard},
    {"mneme.resolve", 2, kStep | kWrite | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Ends a transaction unless it has committed", resolve_transaction},
    {"mneme.return", -2, kStep | kWrite | kLongArgument, 2, 2, 1, "mneme", "0.2.0", "Changes and unlocks keys", unlock_keys},
    {"mneme.run", -2, kStep | kWrite | kLongArgument | kAddsRecord, 2, 2, 1, "mneme", "0.2.0", "Commits a transaction", commit_transaction},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
