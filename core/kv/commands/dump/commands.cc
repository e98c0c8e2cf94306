// DUMP and RESTORE, which move one key between Mneme, Redis and Valkey.
#include "core/kv/commands/deadline.h"
#include "core/kv/commands/dump/payload.h"
#include "core/kv/commands/dump/stored.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv::dump {

namespace {

constexpr uint64_t kOldRestoredBytes = 16 * limits::kMiB;  // Tuning::restored_bytes of cluster version 3

// For a collection, the size in the head counts more bytes per element than a payload takes, so it is only a first
// test.
bool is_too_long_to_dump(Reading& reading, std::string_view key, const Head& head) {
  if (head.size <= reading.store.tuning->reply_bytes) return false;
  if (is_string(head.kind) || type_of(head.kind) == Type::kDocument || !reading.store.rules->long_values) return true;
  return exceeds_reply(reading.store, reading.collection(key, type_of(head.kind)).value_or(CollectionView()));
}

Result<void> dump_key(Args args, Reading& reading, std::string& out) {
  const std::optional<Head> head = reading.head(args[1]);
  if (!head) {
    protocol::put_null(out);
    return {};
  }
  if (is_too_long_to_dump(reading, args[1], *head)) return rejected(kReplyTooLong);
  const std::string payload = encode(TRY(contents_of(reading, args[1], type_of(head->kind))));
  reading.store.meter.spend(Budget::kWorkOfByte * payload.size());
  protocol::put_bulk(out, payload);
  return {};
}

struct RestoreOptions {
  bool replaces = false;
  bool is_absolute = false;
  std::optional<KeyUse> use;  // Set by IDLETIME or FREQ.
};

Result<RestoreOptions> parse_restore_options(Args words) {
  RestoreOptions options;
  std::optional<int64_t> idle_seconds;
  std::optional<int64_t> frequency;
  for (size_t at = 0; at < words.size(); ++at) {
    if (has_option(words, at, "replace")) {
      options.replaces = true;
    } else if (has_option(words, at, "absttl")) {
      options.is_absolute = true;
    } else if (has_option(words, at, "idletime", 1) && !frequency) {
      idle_seconds = TRY(checked_integer(words[++at]));
      if (*idle_seconds < 0) return rejected("ERR Invalid IDLETIME value, must be >= 0");
      constexpr int64_t kTicksPerSecond = 1s / AccessTimes::kTick;
      const int64_t seconds = std::min(*idle_seconds, INT32_MAX / kTicksPerSecond);
      options.use = {.idle_ticks = static_cast<uint32_t>(seconds * kTicksPerSecond)};
    } else if (has_option(words, at, "freq", 1) && !idle_seconds) {
      frequency = TRY(checked_integer(words[++at]));
      if (*frequency < 0 || *frequency > UINT8_MAX) return rejected("ERR Invalid FREQ value, must be >= 0 and <= 255");
      options.use = {.idle_ticks = 0, .count = count_for_frequency(static_cast<uint8_t>(*frequency))};
    } else {
      return rejected(kSyntaxError);
    }
  }
  return options;
}

// Returns the expiry in log time, or nullopt if the key never expires.
Result<std::optional<int64_t>> parse_restored_expiry(std::string_view text, bool is_absolute, const Store& store) {
  int64_t ms = TRY(checked_integer(text));
  if (ms < 0) return rejected("ERR Invalid TTL value, must be >= 0");
  if (ms == 0) return std::nullopt;
  if (!to_deadline(ms, Unit::kMs, is_absolute, store)) return rejected("ERR invalid expire time in 'restore' command");
  return ms;
}

Budget budget_of(Store& store) {
  const bool is_old = !store.rules->long_values;
  const uint64_t limit = store.tuning->restored_bytes;
  return {.limit = is_old ? std::min(limit, kOldRestoredBytes) : limit,
          .string_bytes = is_old ? limits::kMaxValueBytes : limits::kMaxArgumentBytes,
          .member_bytes = store.max_member_bytes(),
          .element_bytes = store.max_element_bytes(),
          .entry_bytes = store.max_entry_bytes(),
          .meter = &store.meter,
          .allows_deadlines = !is_old,
          .allows_documents = store.rules->documents,
          .charges_parsing = store.rules->full_charges};
}

// RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds | FREQ frequency]
Result<void> restore_key(Args args, Store& store, std::string& out) {
  const std::string_view key = args[1];
  const RestoreOptions options = TRY(parse_restore_options(args.subspan(4)));
  if (!options.replaces && store.head(key)) return rejected("BUSYKEY Target key name already exists.");
  const std::optional<int64_t> expire_at_ms = TRY(parse_restored_expiry(args[2], options.is_absolute, store));

  store.meter.expect(work_of_keeping(args[3].size()));
  Budget budget = budget_of(store);
  const Result<Contents> contents = decode(args[3], budget);
  store.meter.spend(0, Budget::kWorkOfByte * (args[3].size() + budget.decompressed + budget.unpacked));
  if (!contents) return rejected("ERR " + contents.error().message);

  if (expire_at_ms && *expire_at_ms <= store.log_time_ms()) {
    store.erase_and_notify(key);
  } else {
    TRY(store_contents(store, key, *contents, expire_at_ms.value_or(0)));
    if (options.use) store.restore_use(key, *options.use);
    store.notify(EventClass::kGeneric, "restore", key);
  }
  protocol::put_ok(out);
  return {};
}

constexpr CommandFlags kRestoreFlags = kGrow | kMayExpire | kDangerous | kLongArgument | kVersion3;
// clang-format off
constexpr CommandSpec kDumpRows[] = {
  {"dump", 2, kRead | kLongReply | kVersion3, 1, 1, 1, "generic", "2.6.0", "Returns a value in the format of Redis, for RESTORE", replying<dump_key>},
  {"restore", -4, kRestoreFlags, 1, 1, 1, "generic", "2.6.0", "Creates a key from a reply of DUMP", replying<restore_key>, {.needs = acl::kOnlyWrites}},
  {"restore-asking", -4, kRestoreFlags, 1, 1, 1, "server", "3.0.0", "RESTORE, as MIGRATE of a Redis Cluster sends it", replying<restore_key>, {.needs = acl::kOnlyWrites, .subject = acl::categories({"keyspace"})}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::dump

std::span<const mneme::kv::CommandSpec> mneme::kv::dump_commands() { return dump::kDumpRows; }
