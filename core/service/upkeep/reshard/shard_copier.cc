#include "core/service/upkeep/reshard/shard_copier.h"

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/printable.h"
#include "core/kv/stored/listing.h"
#include "core/kv/table/table.h"
#include "core/store/probes.h"

namespace mneme::node {

namespace {

constexpr Duration kBusyReplicaPause = 1ms;
constexpr Duration kPauseBetweenPasses = 5ms;
constexpr size_t kNamedKeys = 3;

std::unexpected<Error> interrupted_by_all_shards() {
  return fail(ErrorCode::kUnavailable, "a command such as FLUSHDB, SWAPDB or FUNCTION LOAD has changed all shards");
}

}  // namespace

ShardCopier::ShardCopier(const LocalNode& local, ShardCalls& calls, CopyStatus& status)
    : local_(local),
      status_(status),
      attempt_(local.map.map().layout().attempts),
      max_changed_bytes_(local.storage.account.budget != 0
                             ? std::max(local.storage.account.budget / 16, 64 * local.env.tuning.copied_bytes)
                             : 256 * limits::kMiB),
      writer_(local, calls, local.map.map()) {
  const std::vector<shard::ShardSource>& all = local.map.map().layout().staged->plan.sources;
  for (const auto& [group, node] : all)
    if (node == local.identity.node) sources_.push_back({group});
  if (!all.empty()) source_of_libraries_ = all.front().group;
}

size_t ShardCopier::bytes() const {
  size_t all = 0;
  for (const Source& source : sources_) all += source.changed ? source.changed->bytes() : 0;
  return all;
}

void ShardCopier::run() {
  const Result<void> copied = copy_all();
  if (copied) {
    CHECK(status_.step == CopyStatus::Step::kChanges);
    CHECK(status_.passes > 0);
    status_.step = CopyStatus::Step::kDone;
    return;
  }
  status_.step = copied.error().code == ErrorCode::kTooLarge ? CopyStatus::Step::kOutrun : CopyStatus::Step::kFailed;
  status_.note = copied.error().message;
}

Result<void> ShardCopier::copy_all() {
  for (const Source& source : sources_) status_.all_keys += TRY(state_of(source))->table().totals().keys;
  TRY(writer_.open([this] { ++status_.rounds; }));
  for (Source& source : sources_) {
    TRY(attach(source));
    TRY(copy_keys(source));
  }
  status_.step = CopyStatus::Step::kChanges;
  for (;;) {
    const bool is_last = TRY(are_all_sealed());
    const Instant begun = local_.env.clock.now();
    largest_keys_.clear();
    for (const Source& source : sources_)
      if (is_last) TRY(note_expired_keys(source));
    TRY(copy_changes());
    ++status_.passes;
    status_.last_pass_ms = static_cast<uint64_t>((local_.env.clock.now() - begun) / 1ms);
    status_.note.clear();
    for (const auto& [bytes, name] : largest_keys_)
      status_.note += fmt::format("{}'{}' ({} bytes)", status_.note.empty() ? "" : ", ", name, bytes);
    if (is_last) return gather_remainder();
    local_.env.clock.sleep_for(local_.env.scheduler, kPauseBetweenPasses);
  }
}

Result<kv::GroupState*> ShardCopier::state_of(const Source& source) {
  for (;; local_.env.clock.sleep_for(local_.env.scheduler, kBusyReplicaPause)) {
    if (!local_.map.map().layout().is_under_way(attempt_))
      return fail(ErrorCode::kUnavailable, "the attempt has ended");
    replica::Replica* replica = local_.replicas.find(source.group);
    if (replica == nullptr || (source.changed && replica->machine().store().changed_keys.lock() != source.changed))
      return fail(ErrorCode::kUnavailable, fmt::format("its replica of shard {} was replaced", source.group.value));
    if (source.changed && source.changed->has_changed_all) return interrupted_by_all_shards();
    if (source.changed && (source.changed->has_overflowed() || bytes() > max_changed_bytes_))
      return fail(ErrorCode::kTooLarge,
                  "keys change faster than they are copied; try again when the cluster has fewer "
                  "writes, or give its nodes more memory");
    if (kv::GroupState* state = replica->reads().applied_state()) return state;
  }
}

// Waits for a replica that is current: one that lags may still have the slots of a split child, and one without a
// leader may have the wrong time.
Result<void> ShardCopier::attach(Source& source) {
  CHECK(!source.changed);  // new notes would lack the earlier changes
  for (;; local_.env.clock.sleep_for(local_.env.scheduler, local_.config.heartbeat_interval / 4)) {
    kv::GroupState& state = *TRY(state_of(source));
    replica::Replica& replica = *local_.replicas.find(source.group);
    if (!replica.raft().status().leader || state.shard().slots != local_.map.map().shard(source.group)->slots) continue;
    source.changed = std::make_shared<kv::ChangedKeys>(max_changed_bytes_);
    state.table().changed_keys = source.changed;
    source.clock = {local_.env.clock.now(), replica.reads().now_ms(), state.store().wall_minus_log_ms()};
    source.last_ordered = state.store().commits.order.last();
    return copy_scripts(source);
  }
}

// Each round is followed by a pause of its own length, so clients keep most of the nodes' time.
Result<void> ShardCopier::copy_keys(Source& source) {
  for (std::optional<std::string> next(kv::kHeadEntries); next;) {
    kv::Table& table = TRY(state_of(source))->table();
    const Instant begun = local_.env.clock.now();
    const storage::Layers layers = table.snapshot();
    const kv::Ownership owned = table.key_ownership();
    const int64_t log_time_ms = table.log_time_ms();
    const std::string from = *std::exchange(next, std::nullopt);
    storage::Pace pace(local_.env);
    Result<void> copied;
    TRY(kv::visit_key_entries(layers, owned, kv::kHeadEntries, from, pace, [&](const kv::KeyEntry& entry) {
      if (writer_.is_full()) {
        next = kv::HeadKey(entry.space, entry.key).view();
        return false;
      }
      ++status_.copied_keys;
      copied = copy_key(source,
                        {owned.spaces.database_of(entry.space), entry.key, entry.value, &layers, entry.space,
                         owned.rules.slot_of(entry.key)},
                        log_time_ms);
      return copied.has_value();
    }));
    TRY(std::move(copied));
    TRY(flush());
    if (next) local_.env.clock.sleep_for(local_.env.scheduler, local_.env.clock.now() - begun);
    if (bytes() > max_changed_bytes_ / 4) TRY(copy_changes());
  }
  return {};
}

Result<void> ShardCopier::copy_key(const Source& source, const CopiedKey& key, int64_t log_time_ms) {
  CHECK(source.changed != nullptr);  // otherwise a later change of the key would go unnoticed
  if (const int64_t end_ms = key.value.end_ms(); end_ms != 0 && end_ms <= log_time_ms) {
    writer_.erase(key.database, key.name);
    return {};
  }
  const size_t bytes = TRY(writer_.put(source.clock, key));
  ++status_.rounds;
  if (largest_keys_.size() == kNamedKeys && bytes <= largest_keys_.rbegin()->first) return {};
  largest_keys_.emplace(bytes, printable(key.name, 100));
  if (largest_keys_.size() > kNamedKeys) largest_keys_.erase(std::prev(largest_keys_.end()));
  return {};
}

Result<void> ShardCopier::copy_changes() {
  for (Source& source : sources_) {
    if (!source.changed) continue;
    TRY(copy_scripts(source));
    TRY(copy_changed_keys(source));
  }
  return flush();
}

// Adds the keys that the staged shards lack to those that are copied whole. If a value was read after some of its
// edits, they are repeated, which does no harm: the notes have the last state of each field that has changed since.
Result<void> ShardCopier::copy_edits(const Source& source, kv::ChangedKeys::Changes& changes) {
  if (changes.edits.empty()) return {};
  local_.env.trace.reached(Probe::changed_fields_copied);
  for (const auto& [key, edit] : std::exchange(changes.edits, {})) {
    TRY(writer_.edit(source.clock, key, edit));
    if (writer_.is_full()) TRY(flush());
  }
  TRY(flush());
  changes.whole.merge(writer_.take_missing());
  return {};
}

// Most changed keys are still in the cache. A key that changes again meanwhile is noted again.
Result<void> ShardCopier::copy_changed_keys(Source& source) {
  TRY(state_of(source));
  kv::ChangedKeys::Changes changes = source.changed->take();
  TRY(copy_edits(source, changes));
  kv::ChangedKeys::Names& names = changes.whole;
  kv::ChangedKeys::Names in_runs;
  while (!names.empty()) {
    const kv::Table& table = TRY(state_of(source))->table();
    while (!names.empty() && !writer_.is_full()) {
      auto name = names.extract(names.begin());
      const auto& [database, text] = name.value();
      const kv::HashedKey key(text, table.contents.keys.spaces[database], table.slot_rules);
      const kv::Record* record = table.contents.keys.record_of(key);
      if (kv::is_key(record) ? record->is_partial() || kv::is_large(record->kind())
                             : !table.residency.has(key, kv::Need::kHead))
        in_runs.insert(std::move(name));
      else if (kv::is_key(record))
        TRY(copy_key(source, {database, text, record->value()}, table.log_time_ms()));
      else
        writer_.erase(database, text);
    }
    if (writer_.is_full()) TRY(flush());
  }
  return in_runs.empty() ? Result<void>() : copy_from_runs(source, in_runs);
}

// Clocks have drifted since these keys were copied, so a new shard could show one that clients have seen expire.
Result<void> ShardCopier::note_expired_keys(const Source& source) {
  kv::Table& table = TRY(state_of(source))->table();
  const int64_t log_time_ms = table.log_time_ms();
  const int64_t from_ms = std::max(table.contents.expiries.first_ms(), source.clock.log_time_ms);
  if (!table.totals().has_expiries() || from_ms > log_time_ms) return {};
  const storage::Layers layers = table.snapshot();
  const kv::Ownership owned = table.key_ownership();
  storage::Pace pace(local_.env);
  return kv::visit_key_entries(layers, owned, kv::kExpiryEntries, kv::expiry_key(0, from_ms, {}), pace,
                               [&](const kv::KeyEntry& entry) {
                                 if (entry.due_ms > log_time_ms) return false;
                                 source.changed->add(owned.spaces.database_of(entry.space), entry.key);
                                 return true;
                               });
}

Result<void> ShardCopier::copy_from_runs(const Source& source, const kv::ChangedKeys::Names& names) {
  kv::Table& table = TRY(state_of(source))->table();
  const storage::Layers layers = table.snapshot();
  const kv::Ownership owned = table.key_ownership();
  const int64_t log_time_ms = table.log_time_ms();
  storage::Pace pace(local_.env);
  for (const auto& name : names) {
    const kv::HeadKey head(owned.spaces[name.first], name.second);
    std::optional<Result<void>> copied;
    TRY(kv::visit_key_entries(layers, owned, head.view(), head.view(), pace, [&](const kv::KeyEntry& entry) {
      if (entry.key == name.second)
        copied =
            copy_key(source, {name.first, entry.key, entry.value, &layers, entry.space, owned.rules.slot_of(entry.key)},
                     log_time_ms);
      return false;
    }));
    if (copied)
      TRY(std::move(*copied));
    else
      writer_.erase(name.first, name.second);
    pace.spend(local_.env.tuning.block_bytes);
    if (writer_.is_full()) TRY(flush());
  }
  return {};
}

// Copies scripts that were added. Any other change comes from a command for all shards, and fails the copy, because the
// sources would copy it in different states.
Result<void> ShardCopier::copy_scripts(Source& source) {
  const kv::GroupState& state = *TRY(state_of(source));
  if (state.store().commits.order.last() != source.last_ordered) return interrupted_by_all_shards();
  const bool is_first = source.scripts_digest == 0;
  const uint64_t digest = state.scripts().digest() | 1;
  if (digest == source.scripts_digest) return {};
  source.scripts_digest = digest;
  const kv::ScriptTable::Scripts scripts = state.scripts().all();
  for (const auto& [name, text] : source.loaded)
    if (const auto now = scripts.find(name); now == scripts.end() || *now->second.source != *text)
      return interrupted_by_all_shards();
  for (const auto& [name, script] : scripts) {
    const bool is_loaded = script.order == 0;
    const bool is_of_library = !kv::ScriptTable::is_script(name);
    if (is_loaded && source.loaded.emplace(name, script.source).second && is_of_library && !is_first)
      return interrupted_by_all_shards();
    if (is_of_library && source.group != source_of_libraries_) continue;
    const auto [sent, is_new] = sent_scripts_.try_emplace(name, is_loaded);
    if (!is_new && (sent->second || !is_loaded)) continue;
    sent->second = is_loaded;
    writer_.add_script(name, *script.source, is_loaded);
    if (writer_.is_full()) TRY(flush());
  }
  return {};
}

Result<void> ShardCopier::flush() {
  TRY(writer_.flush());
  ++status_.rounds;
  return {};
}

Result<bool> ShardCopier::are_all_sealed() {
  for (const Source& source : sources_)
    if (TRY(state_of(source))->seal() != attempt_) return false;
  return true;
}

Result<void> ShardCopier::gather_remainder() {
  for (const Source& source : sources_) {
    const kv::GroupState& state = *TRY(state_of(source));
    // The last pass has begun after the seal, and a sealed shard changes no key.
    CHECK(state.seal() != attempt_ || source.changed->bytes() == 0);
    if (state.table().restore_mark.is_open) return fail(ErrorCode::kUnavailable, "a restore is open");
    const kv::SessionTable& sessions = state.sessions();
    const int64_t script_time_us = state.scripts().last_time_us;
    const kv::Remainder own{
        std::max(sessions.forgotten(), SessionId(sessions.all().empty() ? 0 : sessions.all().rbegin()->first)),
        script_time_us == 0 ? 0 : std::max<int64_t>(script_time_us + 1000 * state.store().wall_minus_log_ms(), 0),
        state.store().commits.order};
    if (&source == &sources_.front())
      status_.remainder = own;
    else if (!status_.remainder.merge(own))
      return interrupted_by_all_shards();
  }
  return {};
}

}  // namespace mneme::node
