// The commands on the times to live of a hash's fields. Each ends with FIELDS, a count, and the fields.
#include <algorithm>
#include <optional>
#include <set>

#include "core/kv/commands/collections.h"
#include "core/kv/commands/deadline.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv {

using namespace protocol;

namespace {

constexpr std::string_view kWrongFieldCount =
    "ERR numfields should be greater than 0 and match the provided number of fields";

// The replies for one field.
constexpr int64_t kNoSuchField = -2;
constexpr int64_t kNoDeadline = -1;
constexpr int64_t kConditionFailed = 0;
constexpr int64_t kDeadlineChanged = 1;
constexpr int64_t kFieldDeleted = 2;

// Returns the words from `first` up to FIELDS, or none if FIELDS is missing.
Args options_before_fields(Args args, size_t first) {
  size_t end = first;
  while (end + 1 < args.size() && !equals_ignoring_case(args[end], "fields")) ++end;
  return args.subspan(first, end + 1 < args.size() ? end - first : 0);
}

// Returns the words that follow "FIELDS count", which begins at args[at].
Result<Args> listed_fields(Args args, size_t at, size_t words_of_field = 1, std::string_view error = kWrongFieldCount) {
  if (!has_option(args, at, "fields", 1)) return rejected(error);
  const int64_t count = TRY(checked_integer(args[at + 1]));
  const Args words = args.subspan(at + 2);
  if (count <= 0 || words.size() % words_of_field != 0 || static_cast<size_t>(count) != words.size() / words_of_field)
    return rejected(error);
  return words;
}

Result<int64_t> checked_deadline(Args args, std::string_view text, Unit unit, bool is_absolute, const Store& store) {
  int64_t ms = TRY(checked_integer(text));
  if (ms >= 0 && to_deadline(ms, unit, is_absolute, store)) return ms;
  std::string reply;
  put_expire_error(reply, args[0]);
  return rejected_as(reply);
}

template <class Source>
Result<CollectionView> checked_hash(Source& source, std::string_view key) {
  const std::optional<CollectionView> hash = source.collection(key, Type::kHash);
  if (!hash) return rejected(kWrongType);
  return *hash;
}

// Changes the deadlines of existing fields. notify() then sends one keyspace event for all of them.
class DeadlineChanger {
 public:
  DeadlineChanger(Store& store, std::string_view key) : store_(store), key_(key) {}

  // `old_ms` is the field's current deadline. Without `deadline_ms`, the field becomes persistent.
  int64_t change(std::string_view name, int64_t old_ms, std::optional<int64_t> deadline_ms) {
    if (!deadline_ms && old_ms == 0) return kNoDeadline;
    if (deadline_ms && *deadline_ms <= store_.log_time_ms()) {
      store_.erase_field(key_, name);
      ++store_.expired.fields;
      event_ = "hexpired";
      return kFieldDeleted;
    }
    store_.set_timed_field(key_, name, std::nullopt, deadline_ms.value_or(0));
    event_ = deadline_ms ? "hexpire" : "hpersist";
    return kDeadlineChanged;
  }

  void notify() const {
    if (!event_.empty()) store_.notify_removal(EventClass::kHash, event_, key_);
  }

 private:
  Store& store_;
  std::string_view key_;
  std::string_view event_;
};

Result<void> change_deadlines(Store& store, std::string_view key, Args names, ExpireConditions conditions,
                              std::optional<int64_t> deadline_ms, std::string& out) {
  DeadlineChanger changer(store, key);
  put_array(out, names.size());
  for (const std::string_view name : names) {
    const CollectionView hash = TRY(checked_hash(store, key));
    if (!hash.find(name)) {
      put_integer(out, kNoSuchField);
      continue;
    }
    const int64_t old_ms = hash.deadline_of(name);
    put_integer(out, conditions.allow(old_ms, deadline_ms.value_or(0)) ? changer.change(name, old_ms, deadline_ms)
                                                                       : kConditionFailed);
  }
  changer.notify();
  return {};
}

// HEXPIRE key time [NX | XX | GT | LT] FIELDS count field...
template <Unit unit, bool is_absolute>
Result<void> expire_fields(Args args, Store& store, std::string& out) {
  const Args options = options_before_fields(args, 3);
  ExpireConditions conditions;
  if (std::string reply; !parse_conditions(options, conditions, reply)) return rejected_as(reply);
  const Args names = TRY(listed_fields(args, 3 + options.size()));
  return change_deadlines(store, args[1], names, conditions,
                          TRY(checked_deadline(args, args[2], unit, is_absolute, store)), out);
}

Result<void> persist_fields(Args args, Store& store, std::string& out) {
  return change_deadlines(store, args[1], TRY(listed_fields(args, 2)), {}, std::nullopt, out);
}

template <TimeForm form>
Result<void> show_deadlines(Args args, Reading& reading, std::string& out) {
  const Args names = TRY(listed_fields(args, 2, 1, kSyntaxError));
  const CollectionView hash = TRY(checked_hash(reading, args[1]));
  put_array(out, names.size());
  for (const std::string_view name : names)
    put_integer(out, hash.find(name) ? shown_expiry(hash.deadline_of(name), form, reading) : kNoSuchField);
  return {};
}

// The options of HGETEX and HSETEX. Each string is empty, or one of its listed alternatives in lower case.
struct FieldOptions {
  std::string_view expiry;     // ex, px, exat, pxat; persist or keepttl
  std::string_view if_key;     // nx, xx
  std::string_view if_fields;  // fnx, fxx
  std::optional<std::string_view> time;

  Result<std::optional<int64_t>> deadline(Args args, const Store& store) const {
    if (!time) return std::nullopt;
    return TRY(
        checked_deadline(args, *time, expiry[0] == 'e' ? Unit::kSeconds : Unit::kMs, expiry.ends_with("at"), store));
  }
};

Result<FieldOptions> parse_field_options(Args words, bool sets) {
  FieldOptions options;
  for (size_t at = 0; at < words.size(); ++at) {
    const auto takes = [&](std::string_view& chosen, std::initializer_list<std::string_view> names, size_t values = 0) {
      for (const std::string_view name : names) {
        if (!has_option(words, at, name, values) || !(chosen.empty() || chosen == name)) continue;
        chosen = name;
        return true;
      }
      return false;
    };
    if (takes(options.expiry, {"ex", "px", "exat", "pxat"}, 1))
      options.time = words[++at];
    else if (!takes(options.expiry, {sets ? "keepttl" : "persist"}) &&
             !(sets && (takes(options.if_key, {"nx", "xx"}) || takes(options.if_fields, {"fnx", "fxx"}))))
      return rejected(kSyntaxError);
  }
  return options;
}

// HGETEX key [EX seconds | PX ms | EXAT seconds | PXAT ms | PERSIST] FIELDS count field...
Result<void> get_and_expire_fields(Args args, Store& store, std::string& out) {
  const Args words = options_before_fields(args, 2);
  const FieldOptions options = TRY(parse_field_options(words, /*sets=*/false));
  const Args names = TRY(listed_fields(args, 2 + words.size()));
  const CollectionView hash = TRY(checked_hash(store, args[1]));
  const std::optional<int64_t> deadline_ms = TRY(options.deadline(args, store));

  // The whole reply is built first, so a command whose reply is too long changes nothing.
  const bool deletes = deadline_ms && *deadline_ms <= store.log_time_ms();
  std::set<std::string_view> deleted;
  const ReplyBound bound(store, out);
  put_array(out, names.size());
  for (const std::string_view name : names) {
    const std::optional<std::string_view> value = hash.find(name);
    if (value && (!deletes || deleted.insert(name).second))
      put_bulk(out, *value);
    else
      put_null(out);
    TRY(check_reply_size(out, bound));
  }
  std::string unused;
  return options.expiry.empty() ? Result<void>() : change_deadlines(store, args[1], names, {}, deadline_ms, unused);
}

// HSETEX key [NX | XX] [FNX | FXX] [EX seconds | PX ms | EXAT seconds | PXAT ms | KEEPTTL] FIELDS count field value...
Result<void> set_and_expire_fields(Args args, Store& store, std::string& out) {
  const Args words = options_before_fields(args, 2);
  const FieldOptions options = TRY(parse_field_options(words, /*sets=*/true));
  const Args pairs = TRY(listed_fields(args, 2 + words.size(), 2));
  const std::string_view key = args[1];
  const CollectionView hash = TRY(checked_hash(store, key));
  bool is_allowed = options.if_key.empty() || (hash.bytes > 0) == (options.if_key == "xx");
  const std::optional<int64_t> deadline_ms = is_allowed ? TRY(options.deadline(args, store)) : std::nullopt;
  for (size_t at = 0; at < pairs.size(); at += 2) {
    if (std::string reply; !is_short_name(pairs[at], reply)) return rejected_as(reply);
    if (!options.if_fields.empty()) is_allowed &= hash.find(pairs[at]).has_value() == (options.if_fields == "fxx");
  }
  put_integer(out, is_allowed ? 1 : 0);
  if (!is_allowed) return {};

  const bool deletes = deadline_ms && *deadline_ms <= store.log_time_ms();
  for (size_t at = 0; at < pairs.size(); at += 2) {
    const std::string_view name = pairs[at];
    int64_t new_ms = deadline_ms.value_or(0);
    if (options.expiry == "keepttl")
      if (const CollectionView now = TRY(checked_hash(store, key)); now.find(name)) new_ms = now.deadline_of(name);
    if (deletes)
      store.erase_field(key, name);
    else if (new_ms == 0)
      store.set_field(key, Type::kHash, name, pairs[at + 1]);
    else
      store.set_timed_field(key, name, pairs[at + 1], new_ms);
  }
  store.notify(EventClass::kHash, "hset", key);
  if (deadline_ms) store.notify(EventClass::kHash, "hexpire", key);
  if (!deletes) return {};
  store.expired.fields += pairs.size() / 2;
  store.notify_removal(EventClass::kHash, "hexpired", key);
  return {};
}

}  // namespace

std::span<const CommandSpec> field_expiry_commands() {
  constexpr CommandFlags kExpires = kWriteFast | kMayExpire | kVersion4;
  constexpr CommandFlags kShows = kReadFast | kVersion4;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"hexpire", -6, kExpires, 1, 1, 1, "hash", "9.0.0", "Sets the time to live of fields in seconds", replying<expire_fields<Unit::kSeconds, false>>, {.needs = acl::kOnlyWrites}},
    {"hexpireat", -6, kExpires, 1, 1, 1, "hash", "9.0.0", "Lets fields expire at a Unix time in seconds", replying<expire_fields<Unit::kSeconds, true>>, {.needs = acl::kOnlyWrites}},
    {"hexpiretime", -5, kShows, 1, 1, 1, "hash", "9.0.0", "Returns the Unix time in seconds at which fields expire", replying<show_deadlines<TimeForm::kAtSeconds>>},
    {"hgetex", -5, kExpires | kReturnsValues, 1, 1, 1, "hash", "9.0.0", "Returns the values of fields, and changes their time to live", replying<get_and_expire_fields>},
    {"hpersist", -5, kWriteFast | kVersion4, 1, 1, 1, "hash", "9.0.0", "Removes the time to live of fields", replying<persist_fields>, {.needs = acl::kOnlyWrites}},
    {"hpexpire", -6, kExpires, 1, 1, 1, "hash", "9.0.0", "Sets the time to live of fields in milliseconds", replying<expire_fields<Unit::kMs, false>>, {.needs = acl::kOnlyWrites}},
    {"hpexpireat", -6, kExpires, 1, 1, 1, "hash", "9.0.0", "Lets fields expire at a Unix time in milliseconds", replying<expire_fields<Unit::kMs, true>>, {.needs = acl::kOnlyWrites}},
    {"hpexpiretime", -5, kShows, 1, 1, 1, "hash", "9.0.0", "Returns the Unix time in milliseconds at which fields expire", replying<show_deadlines<TimeForm::kAtMs>>},
    {"hpttl", -5, kShows, 1, 1, 1, "hash", "9.0.0", "Returns the time to live of fields in milliseconds", replying<show_deadlines<TimeForm::kLeftMs>>},
    {"hsetex", -6, kExpires | kDenyOom, 1, 1, 1, "hash", "9.0.0", "Sets fields with a time to live", replying<set_and_expire_fields>, {.needs = acl::kOnlyWrites}},
    {"httl", -5, kShows, 1, 1, 1, "hash", "9.0.0", "Returns the time to live of fields in seconds", replying<show_deadlines<TimeForm::kLeftSeconds>>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
