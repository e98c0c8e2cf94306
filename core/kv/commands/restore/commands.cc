// The commands with which `mneme restore` fills a cluster (core/backup/restore.h).
//
//   MNEME.RESTORE STATE                  an array with a string for each shard: its number of keys u64, its RestoreMark
//   MNEME.RESTORE BEGIN attempt backup   opens the attempt on all shards. A shard must be empty or have a mark of this
//                                        backup, and must not know a higher attempt
//   MNEME.RESTORE PUT attempt key kind expiry string
//   MNEME.RESTORE PUT attempt key kind expiry name value [name value ...]
//                                        sets a string, or some fields of a large value, in their stored form. `kind`
//                                        is a Kind. All times are Unix time in milliseconds; expiry 0: never
//   MNEME.RESTORE END attempt            closes the attempt on all shards
//
// Each command may be repeated. A shard refuses PUT unless its attempt is open, so a copy that was delayed beyond END
// cannot overwrite what clients have written since. The commands are part of no transaction or script, and those that
// change the mark need no key, so no change of the mark is ever undone.
#include "core/kv/commands/collections.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/commands/rows.h"
#include "core/kv/executor/running_unit.h"

namespace mneme::kv {

namespace {

constexpr std::string_view kAttemptNotOpen = "REFUSED this attempt to restore has ended, or another one has begun";
constexpr std::string_view kMalformedStoredValue = "ERR the value is not in the stored form of its kind";

// 0: the text is no positive number.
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
  if (backup != mark.backup && unit.table.totals().keys > 0)
    return protocol::put_error(out, "REFUSED the cluster is not empty");
  mark = {attempt, backup, unit.table.wall_minus_log_ms(), true};
  protocol::put_ok(out);
}

void end_restore_attempt(Args args, RunningUnit& unit, std::string& out) {
  RestoreMark& mark = unit.table.restore_mark;
  if (mark.backup == 0 || restore_number(args[2]) != mark.attempt) return protocol::put_error(out, kAttemptNotOpen);
  mark.is_open = false;
  protocol::put_ok(out);
}

bool is_stored_content(const Table& table, Kind kind, Args content) {
  if (is_whole_string(kind)) return content.size() == 1 && is_well_formed(kind, content[0]);
  for (; content.size() >= 2; content = content.subspan(2)) {
    if (!is_well_formed(kind, FieldView{content[0], content[1]})) return false;
    if (has_members(type_of(kind)) && content[0].size() > table.max_member_bytes()) return false;
  }
  return content.empty();
}

// False, and an error reply: the collection is full. A repetition adds nothing, so it is not refused.
bool put_restored_fields(Table& table, std::string_view key, Kind kind, Args fields, std::string& out) {
  const Type type = type_of(kind);
  const std::optional<CollectionView> old = table.collection(key, type);
  if (!old)
    table.erase(key);
  else if (!table.rules->paged_values && old->bytes >= kRestoredExcess * table.collection_limit &&
           !old->find(fields[0]) && !may_grow(table, *old, out))
    return false;
  const int64_t to_log_ms = -table.restore_mark.wall_minus_log_ms;
  for (std::string buffer; !fields.empty(); fields = fields.subspan(2)) {
    const std::string_view value = shifted_value(kind, {fields[0], fields[1]}, to_log_ms, buffer);
    const TimedValue timed = is_timed(kind) ? TimedValue::decode(value) : TimedValue{0, value};
    if (timed.deadline_ms == 0)
      table.set_field(key, type, fields[0], timed.value);
    else if (timed.deadline_ms > table.log_time_ms())
      table.set_timed_field(key, fields[0], timed.value, timed.deadline_ms);
  }
  return true;
}

void put_restored_chunks(Table& table, std::string_view key, Args chunks) {
  if (const std::optional<Head> old = table.head(key); old && !is_string(old->kind)) table.erase(key);
  for (; !chunks.empty(); chunks = chunks.subspan(2)) {
    const StringPatch patch{leading_number(chunks[0]), chunks[1]};
    table.patch(key, {&patch, 1});
  }
}

void put_restored_key(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const RestoreMark& mark = table.restore_mark;
  if (!mark.is_open || restore_number(args[2]) != mark.attempt) return protocol::put_error(out, kAttemptNotOpen);
  const std::string_view key = args[3];
  const int64_t kind_number = parse_integer(args[4]).value_or(-1);
  const int64_t unix_ms = parse_integer(args[5]).value_or(-1);
  if (kind_number < 0 ||
      kind_number > static_cast<int64_t>(table.rules->paged_values ? kLastKind : Kind::kLargeStream) || unix_ms < 0)
    return protocol::put_error(out, kNotAnInteger);
  const auto kind = static_cast<Kind>(kind_number);
  const Args content = args.subspan(6);
  if (!is_stored_content(table, kind, content)) return protocol::put_error(out, kMalformedStoredValue);

  const int64_t expire_at_ms = shifted_expiry(unix_ms, -mark.wall_minus_log_ms);
  if (expire_at_ms != 0 && expire_at_ms <= table.log_time_ms()) {
    table.erase(key);
  } else if (is_whole_string(kind)) {
    table.put(key, {kind, content[0], expire_at_ms});
  } else if (kind == Kind::kLargeString) {
    put_restored_chunks(table, key, content);
    table.set_expiry(key, expire_at_ms);
  } else {
    if (!put_restored_fields(table, key, kind, content, out)) return;
    table.set_expiry(key, expire_at_ms);
  }
  protocol::put_ok(out);
}

}  // namespace

std::span<const CommandSpec> restore_commands() {
  constexpr uint64_t kRestoring = kAdmin | kNoScript | kNoMulti | kVersion3;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.restore", -2, kLocal | kContainer | kVersion3, 0, 0, 0, "mneme", "0.2.0", "Commands that `mneme restore` sends"},
    {"mneme.restore|begin", 4, kRestoring | kWrite | kAllKeys, 0, 0, 0, "mneme", "0.2.0", "Begins an attempt to restore a backup", begin_restore_attempt, {.gather = Gather::kAllOk}},
    {"mneme.restore|end", 3, kRestoring | kWrite | kAllKeys, 0, 0, 0, "mneme", "0.2.0", "Ends an attempt to restore a backup", end_restore_attempt, {.gather = Gather::kAllOk}},
    {"mneme.restore|put", -7, kRestoring | kGrow | kMayExpire, 3, 3, 1, "mneme", "0.2.0", "Sets a string, or fields of a collection, from a backup", put_restored_key},
    {"mneme.restore|state", 2, kRestoring | kAllKeys, 0, 0, 0, "mneme", "0.2.0", "Returns each shard's number of keys and last attempt to restore", show_restore_state, {.gather = Gather::kConcatenated}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
