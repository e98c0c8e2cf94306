// The commands with which `mneme restore` fills a cluster (core/backup/restore.h).
//
//   MNEME.RESTORE STATE                  an array with a string for each shard: its number of keys u64, its RestoreMark
//   MNEME.RESTORE BEGIN attempt backup   opens the attempt on all shards. A shard must be empty or be loading this
//                                        backup, and must not know a higher attempt
//   MNEME.RESTORE PUT attempt key kind expiry string
//   MNEME.RESTORE PUT attempt key kind expiry name value [name value ...]
//                                        sets a string, or some fields of a large value, in their stored form. `kind`
//                                        is a Kind. All times are Unix time in milliseconds; expiry 0: never
//   MNEME.RESTORE END attempt            closes the attempt on all shards
//   MNEME.RESTORE ABORT attempt backup   the same for an attempt that is incomplete; its keys stay
//
// From BEGIN to END, ABORT or FLUSHALL, a shard refuses its keys to other clients. So one log entry both finds the
// shard empty and keeps it so, and PUT cannot overwrite a write of a client. Without Rules::restores_load, clients are
// not refused, and any mark of the same backup allows BEGIN.
//
// Each command may be repeated. A shard refuses PUT unless its attempt is open, so a copy that was delayed beyond END
// cannot overwrite what clients have written since. The commands are part of no transaction or script, and those that
// change the mark need no key, so no change of the mark is ever undone.
//
// One more command brings single keys into a working cluster (core/backup/restore_keys.h). It needs no attempt, and a
// session keeps it from running twice:
//
//   MNEME.RESTORE KEY mode key kind expiry ...      the rest as for PUT. Replies with a KeyRestored. The modes:
//       MISSING   only if the key does not exist
//       REPLACE   in any case
//       MORE      only if it exists; adds these fields
#include "core/kv/commands/restore/restored_part.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/commands/rows.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/replies/errors.h"

namespace mneme::kv {

namespace {

constexpr std::string_view kAttemptNotOpen = "REFUSED this attempt to restore has ended, or another one has begun";

// Returns 0 if the text is not a positive number.
uint64_t restore_number(std::string_view text) {
  return static_cast<uint64_t>(std::max<int64_t>(parse_integer(text).value_or(0), 0));
}

void show_restore_state(Args /*args*/, RunningUnit& unit, std::string& out) {
  std::string state;
  Writer(state).u64(unit.table.totals().keys);
  unit.table.restore_mark.encode(state);
  protocol::put_array(out, 1);
  protocol::put_bulk(out, state);
}

void begin_restore_attempt(Args args, RunningUnit& unit, std::string& out) {
  const uint64_t attempt = restore_number(args[2]);
  const uint64_t backup = restore_number(args[3]);
  if (attempt == 0 || backup == 0) return protocol::put_error(out, kNotAnInteger);
  RestoreMark& mark = unit.table.restore_mark;
  if (mark.is_open && attempt == mark.attempt && backup == mark.backup) return protocol::put_ok(out);
  if (attempt <= mark.attempt) return protocol::put_error(out, kAttemptNotOpen);
  const bool loads = unit.rules().restores_load || mark.is_loading;
  const bool has_only_this_backup = backup == mark.backup && (mark.is_loading || !loads);
  if (!has_only_this_backup && unit.table.totals().keys > 0)
    return protocol::put_error(out, "REFUSED the cluster is not empty");
  // A lock may belong to a write that is acknowledged, and whose key has yet to arrive here.
  if (const Lock* lock = unit.table.commits.locks.oldest(); loads && lock != nullptr) {
    unit.blocker = {Refusal::kLocked, lock->lock_id};
    return;
  }
  mark = {attempt, backup, unit.table.wall_minus_log_ms(), /*is_open=*/true, /*is_loading=*/loads};
  protocol::put_ok(out);
}

void end_restore_attempt(Args args, RunningUnit& unit, std::string& out) {
  RestoreMark& mark = unit.table.restore_mark;
  if (mark.backup == 0 || restore_number(args[2]) != mark.attempt) return protocol::put_error(out, kAttemptNotOpen);
  mark.is_open = mark.is_loading = false;
  protocol::put_ok(out);
}

// A shard that the attempt has not reached notes its number, so a delayed BEGIN is refused.
void abort_restore_attempt(Args args, RunningUnit& unit, std::string& out) {
  const uint64_t attempt = restore_number(args[2]);
  const uint64_t backup = restore_number(args[3]);
  if (attempt == 0 || backup == 0) return protocol::put_error(out, kNotAnInteger);
  RestoreMark& mark = unit.table.restore_mark;
  if (mark.is_open ? attempt == mark.attempt && backup == mark.backup : attempt > mark.attempt)
    mark = {.attempt = attempt};
  protocol::put_ok(out);
}

void put_restored_key(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const RestoreMark& mark = table.restore_mark;
  if (!mark.is_open || restore_number(args[2]) != mark.attempt) return protocol::put_error(out, kAttemptNotOpen);
  const Result<RestoredPart> part = parse_restored_part(table, args, -mark.wall_minus_log_ms);
  if (!part) return protocol::put_error(out, part.error().message);
  if (part->has_expired(table))
    table.erase(part->key);
  else if (!put_restored_part(table, *part, out))
    return;
  protocol::put_ok(out);
}

bool has_only_expired_fields(const Table& table, const RestoredPart& part) {
  if (!is_timed(part.kind)) return false;
  for (size_t value = 1; value < part.content.size(); value += 2) {
    const int64_t deadline_ms = shifted_expiry(TimedValue::decode(part.content[value]).deadline_ms, part.to_log_ms);
    if (deadline_ms == 0 || deadline_ms > table.log_time_ms()) return false;
  }
  return true;
}

void restore_single_key(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const bool replaces = equals_ignoring_case(args[2], "replace");
  const bool adds = equals_ignoring_case(args[2], "more");
  if (!replaces && !adds && !equals_ignoring_case(args[2], "missing")) return protocol::put_error(out, kSyntaxError);
  const Result<RestoredPart> part = parse_restored_part(table, args, -table.wall_minus_log_ms());
  if (!part) return protocol::put_error(out, part.error().message);
  const auto reply = [&](KeyRestored result) { protocol::put_integer(out, static_cast<int64_t>(result)); };
  if (part->has_expired(table) || (!adds && has_only_expired_fields(table, *part))) return reply(KeyRestored::kExpired);
  const bool exists = table.head(part->key).has_value();
  if (!replaces && exists != adds) return reply(KeyRestored::kNo);
  if (replaces && exists) table.erase(part->key);
  if (!put_restored_part(table, *part, out)) return;
  if (!adds) table.notify(EventClass::kGeneric, "restore", part->key);
  reply(KeyRestored::kYes);
}

}  // namespace

std::span<const CommandSpec> restore_commands() {
  constexpr CommandFlags kRestoring = kAdmin | kNoScript | kNoMulti | kVersion3;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.restore", -2, kLocal | kContainer | kVersion3, 0, 0, 0, "mneme", "0.2.0", "Commands that `mneme restore` sends"},
    {"mneme.restore|abort", 4, kRestoring | kWrite | kAllKeys | kVersion4, 0, 0, 0, "mneme", "0.3.0", "Ends an attempt to restore a backup that is incomplete", abort_restore_attempt, {.gather = Gather::kAllOk}},
    {"mneme.restore|begin", 4, kRestoring | kWrite | kAllKeys, 0, 0, 0, "mneme", "0.2.0", "Begins an attempt to restore a backup", begin_restore_attempt, {.gather = Gather::kAllOk}},
    {"mneme.restore|end", 3, kRestoring | kWrite | kAllKeys, 0, 0, 0, "mneme", "0.2.0", "Ends an attempt to restore a backup", end_restore_attempt, {.gather = Gather::kAllOk}},
    {"mneme.restore|key", -7, kRestoring | kGrow | kMayExpire | kVersion4, 3, 3, 1, "mneme", "0.2.0", "Brings a key from a backup into a working cluster", restore_single_key},
    {"mneme.restore|put", -7, kRestoring | kGrow | kMayExpire | kDuringRestore, 3, 3, 1, "mneme", "0.2.0", "Sets a string, or fields of a collection, from a backup", put_restored_key},
    {"mneme.restore|state", 2, kRestoring | kAllKeys, 0, 0, 0, "mneme", "0.2.0", "Returns each shard's number of keys and last attempt to restore", show_restore_state, {.gather = Gather::kConcatenated}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
