// The commands on keys of any type: existence, time to live, deleting, renaming and copying.
#include <algorithm>
#include <limits>

#include "core/kv/commands/databases.h"
#include "core/kv/commands/deadline.h"
#include "core/kv/commands/rows.h"
#include "core/kv/replies/errors.h"
#include "core/kv/table/reading.h"

namespace mneme::kv {

using namespace protocol;

namespace {

void count_existing(Args args, Reading& reading, std::string& out) {
  int64_t count = 0;
  for (std::string_view key : args.subspan(1)) count += reading.head(key).has_value();
  put_integer(out, count);
}

void type_of_key(Args args, Reading& reading, std::string& out) {
  auto head = reading.head(args[1]);
  put_simple(out, head ? type_name(head->kind) : "none");
}

template <TimeForm form>
void time_to_live(Args args, Reading& reading, std::string& out) {
  auto value = reading.head(args[1]);
  if (!value) return put_integer(out, -2);
  put_integer(out, shown_expiry(value->expire_at_ms, form, reading));
}

void memory_usage(Args args, Reading& reading, std::string& out) {
  if (args.size() == 5 && equals_ignoring_case(args[3], "samples")) {
    auto samples = parse_integer(args[4]);
    if (!samples) return put_error(out, kNotAnInteger);
    if (*samples < 0) return put_error(out, kSyntaxError);
  } else if (args.size() != 3) {
    return put_error(out, kSyntaxError);
  }
  auto value = reading.head(args[2]);
  if (!value) return put_null(out);
  put_integer(out, static_cast<int64_t>(bytes_of(args[2].size(), value->size)));
}

// Implements EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT. A time in the past deletes the key.
template <Unit unit, bool absolute>
void expire(Args args, Store& store, std::string& out) {
  ExpireConditions conditions;
  if (!parse_conditions(args.subspan(3), conditions, out)) return;
  auto number = parse_integer(args[2]);
  if (!number) return put_error(out, kNotAnInteger);
  int64_t deadline = *number;
  if (!to_deadline(deadline, unit, absolute, store)) return put_expire_error(out, args[0]);
  auto value = store.head(args[1]);
  if (!value || !conditions.allow(value->expire_at_ms, deadline)) return put_integer(out, 0);
  if (deadline <= store.log_time_ms()) {
    store.expire_now(args[1]);
  } else {
    store.set_expiry(args[1], deadline);
    store.notify(EventClass::kGeneric, "expire", args[1]);
  }
  put_integer(out, 1);
}

void persist(Args args, Store& store, std::string& out) {
  auto value = store.head(args[1]);
  bool had_expiry = value && value->expire_at_ms != 0;
  if (had_expiry) {
    store.set_expiry(args[1], 0);
    store.notify(EventClass::kGeneric, "persist", args[1]);
  }
  put_integer(out, had_expiry);
}

void erase_many(Args args, Store& store, std::string& out) {
  int64_t count = 0;
  for (std::string_view key : args.subspan(1)) count += store.erase_and_notify(key);
  put_integer(out, count);
}

template <bool only_new>
void rename(Args args, Store& store, std::string& out) {
  auto value = store.head(args[1]);
  if (!value) return put_error(out, "ERR no such key");
  bool same = args[1] == args[2];
  if (only_new && (same || store.head(args[2]))) return put_integer(out, 0);
  if (!same) {
    store.rename(args[1], args[2]);
    store.notify(EventClass::kGeneric, "rename_from", args[1]);
    store.notify(EventClass::kGeneric, "rename_to", args[2]);
  }
  if (only_new) {
    put_integer(out, 1);
  } else {
    put_ok(out);
  }
}

void copy(Args args, Store& store, std::string& out) {
  bool replace = false;
  std::optional<uint8_t> database = store.database;
  for (size_t i = 3; i < args.size(); ++i) {
    if (equals_ignoring_case(args[i], "replace")) {
      replace = true;
    } else if (equals_ignoring_case(args[i], "db") && i + 1 < args.size()) {
      database = parse_database(args[++i], out, store.rules->databases ? store.databases : 1);
      if (!database) return;
    } else {
      return put_error(out, kSyntaxError);
    }
  }
  if (args[1] == args[2] && database == store.database) return put_error(out, kSameObjects);
  auto value = store.head(args[1]);
  store.count_lookup(value.has_value());
  if (!value || (!replace && exists_in(store, *database, args[2]))) return put_integer(out, 0);
  store.copy(args[1], args[2], *database);
  store.notify(EventClass::kGeneric, "copy_to", args[2], *database);
  put_integer(out, 1);
}

acl::Databases databases_of_copy(Args args, uint8_t selected) {
  acl::Databases needed = acl::only_database(selected);
  for (size_t at = 3; at + 1 < args.size(); ++at)
    if (equals_ignoring_case(args[at], "db")) needed |= acl::named_database(args[at + 1]);
  return needed;
}

}  // namespace

std::span<const CommandSpec> key_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"copy", -3, kGrow | kMayExpire, 1, 2, 1, "generic", "6.2.0", "Copies a value to another key", copy, {.needs = acl::kCopiesToSecondKey, .find_databases = databases_of_copy}},
    {"del", -2, kWrite, 1, -1, 1, "generic", "1.0.0", "Deletes keys", erase_many, {.gather = Gather::kSum, .needs = acl::kOnlyWrites, .is_cheap = true}},
    {"exists", -2, kReadFast | kInspects, 1, -1, 1, "generic", "1.0.0", "Counts how many of the keys exist", count_existing, {.gather = Gather::kSum, .needs = acl::kShowsNoValue}},
    {"expire", -3, kWriteFast | kMayExpire, 1, 1, 1, "generic", "1.0.0", "Sets a time to live in seconds", expire<Unit::kSeconds, false>, {.needs = acl::kOnlyWrites}},
    {"expireat", -3, kWriteFast | kMayExpire, 1, 1, 1, "generic", "1.2.0", "Sets the expiry to a Unix time in seconds", expire<Unit::kSeconds, true>, {.needs = acl::kOnlyWrites}},
    {"expiretime", 2, kReadFast | kInspects, 1, 1, 1, "generic", "7.0.0", "Returns the expiry as a Unix time in seconds", time_to_live<TimeForm::kAtSeconds>},
    {"memory|usage", -3, kRead | kInspects, 2, 2, 1, "server", "4.0.0", "Returns the bytes a key takes", memory_usage, {.needs = acl::kShowsNoValue}},
    {"persist", 2, kWriteFast, 1, 1, 1, "generic", "2.2.0", "Removes a time to live", persist, {.needs = acl::kOnlyWrites}},
    {"pexpire", -3, kWriteFast | kMayExpire, 1, 1, 1, "generic", "2.6.0", "Sets a time to live in milliseconds", expire<Unit::kMs, false>, {.needs = acl::kOnlyWrites}},
    {"pexpireat", -3, kWriteFast | kMayExpire, 1, 1, 1, "generic", "2.6.0", "Sets the expiry to a Unix time in milliseconds", expire<Unit::kMs, true>, {.needs = acl::kOnlyWrites}},
    {"pexpiretime", 2, kReadFast | kInspects, 1, 1, 1, "generic", "7.0.0", "Returns the expiry as a Unix time in milliseconds", time_to_live<TimeForm::kAtMs>},
    {"pttl", 2, kReadFast | kInspects, 1, 1, 1, "generic", "2.6.0", "Returns the time to live in milliseconds", time_to_live<TimeForm::kLeftMs>},
    {"rename", 3, kWrite, 1, 2, 1, "generic", "1.0.0", "Renames a key, replacing the target", rename<false>, {.needs = acl::kMovesToSecondKey}},
    {"renamenx", 3, kWriteFast, 1, 2, 1, "generic", "1.0.0", "Renames a key if the target does not exist", rename<true>, {.needs = acl::kMovesToSecondKey}},
    {"touch", -2, kReadFast | kTouches, 1, -1, 1, "generic", "3.2.1", "Marks keys as used, and counts those that exist", count_existing, {.gather = Gather::kSum, .needs = acl::kShowsNoValue}},
    {"ttl", 2, kReadFast | kInspects, 1, 1, 1, "generic", "1.0.0", "Returns the time to live in seconds", time_to_live<TimeForm::kLeftSeconds>},
    {"type", 2, kReadFast | kInspects, 1, 1, 1, "generic", "1.0.0", "Returns the type of a value", type_of_key, {.needs = acl::kShowsNoValue}},
    {"unlink", -2, kWriteFast, 1, -1, 1, "generic", "4.0.0", "Deletes keys", erase_many, {.gather = Gather::kSum, .needs = acl::kOnlyWrites}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
