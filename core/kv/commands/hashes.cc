// The commands on hashes.
#include <set>

#include "core/kv/commands/collections.h"
#include "core/kv/commands/decimal.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv {

using namespace protocol;

namespace {

// Returns the hash at the command's key. Returns nullopt and appends an error reply if the key has another type.
template <class Source>
std::optional<CollectionView> hash_of(Args args, Source& source, std::string& out) {
  return collection_of(source, args[1], Type::kHash, out);
}

void put_field_value(std::string& out, std::optional<std::string_view> value) {
  if (value)
    put_bulk(out, *value);
  else
    put_null(out);
}

void get_field(Args args, Reading& reading, std::string& out) {
  if (const auto hash = hash_of(args, reading, out)) put_field_value(out, hash->find(args[2]));
}

void get_fields(Args args, Reading& reading, std::string& out) {
  const auto hash = hash_of(args, reading, out);
  if (!hash) return;
  const ReplyBound bound(reading, out);
  put_array(out, args.size() - 2);
  for (const std::string_view name : args.subspan(2)) {
    put_field_value(out, hash->find(name));
    if (too_long(out, bound)) return;
  }
}

void length_of_field(Args args, Reading& reading, std::string& out) {
  if (const auto hash = hash_of(args, reading, out)) put_integer(out, std::ssize(hash->find(args[2]).value_or("")));
}

template <bool names, bool values>
void list_fields(Args args, Reading& reading, std::string& out) {
  const auto hash = hash_of(args, reading, out);
  if (!hash) return;
  if (names && values && exceeds_reply(reading.store, *hash)) return put_error(out, kReplyTooLong);
  const ReplyBound bound(reading, out);
  (names && values ? put_map : put_array)(out, hash->size());
  hash->visit(0, [&](FieldView field) {
    if (names) put_bulk(out, field.name);
    if (values) put_bulk(out, field.value);
    return bound.holds(out);
  });
  too_long(out, bound);
}

constexpr FieldForm kHashForm{Type::kHash, "withvalues", put_bulk};

void random_hash_fields(Args args, Reading& reading, std::string& out) { random_fields(args, reading, out, kHashForm); }
void scan_hash(Args args, Reading& reading, std::string& out) { scan_fields(args, reading, out, kHashForm); }

// For a command whose further arguments are names and values: the same as hash_of(), but also refuses long names, and
// growth of a hash that has reached its limit.
std::optional<CollectionView> hash_to_write(Args args, Store& store, std::string& out) {
  for (size_t i = 2; i < args.size(); i += 2)
    if (!is_short_name(args[i], out)) return std::nullopt;
  std::optional<CollectionView> hash = hash_of(args, store, out);
  if (!hash || !is_full(store, *hash)) return hash;
  for (size_t i = 2; i < args.size(); i += 2) {
    const std::optional<std::string_view> old = hash->find(args[i]);
    if ((!old || args[i + 1].size() > old->size()) && !may_grow(store, *hash, out)) return std::nullopt;
  }
  return hash;
}

// HSET replies with the number of new fields, HMSET with OK.
template <bool counts>
void set_fields(Args args, Store& store, std::string& out) {
  if (args.size() % 2 != 0) return put_arity_error(out, counts ? "hset" : "hmset");
  if (!hash_to_write(args, store, out)) return;
  int64_t added = 0;
  for (size_t i = 2; i < args.size(); i += 2)
    added += store.set_field(args[1], Type::kHash, args[i], args[i + 1]) ? 1 : 0;
  store.notify(EventClass::kHash, "hset", args[1]);
  if (counts)
    put_integer(out, added);
  else
    put_ok(out);
}

void set_field_if_new(Args args, Store& store, std::string& out) {
  const auto hash = hash_to_write(args, store, out);
  if (!hash) return;
  if (hash->find(args[2])) return put_integer(out, 0);
  store.set_field(args[1], Type::kHash, args[2], args[3]);
  store.notify(EventClass::kHash, "hset", args[1]);
  put_integer(out, 1);
}

// HGETDEL key FIELDS count field...
void get_and_delete_fields(Args args, Store& store, std::string& out) {
  const std::optional<int64_t> count = parse_integer(args[3]);
  if (!count) return put_error(out, kNotAnInteger);
  if (!equals_ignoring_case(args[2], "fields")) return put_error(out, kSyntaxError);
  const Args names = args.subspan(4);
  if (*count != std::ssize(names))
    return put_error(out, "ERR numfields should be greater than 0 and match the provided number of fields");
  const auto hash = hash_of(args, store, out);
  if (!hash) return;
  const ReplyBound bound(store, out);
  std::set<std::string_view> found;
  put_array(out, names.size());
  for (const std::string_view name : names) {
    const std::optional<std::string_view> value = hash->find(name);
    put_field_value(out, value && found.insert(name).second ? value : std::nullopt);
    if (too_long(out, bound)) return;
  }
  for (const std::string_view name : found) store.erase_field(args[1], name);
  if (!found.empty()) store.notify_removal(EventClass::kHash, "hdel", args[1]);
}

// Keeps the deadline of the field, whose present value is `old`.
void replace_value(Args args, Store& store, const CollectionView& hash, std::optional<std::string_view> old,
                   std::string_view value) {
  if (old && hash.is_timed())
    store.set_timed_field(args[1], args[2], value, hash.deadline_of(args[2]));
  else
    store.set_field(args[1], Type::kHash, args[2], value);
}

void add_to_field(Args args, Store& store, std::string& out) {
  const std::optional<int64_t> amount = parse_integer(args[3]);
  if (!amount) return put_error(out, kNotAnInteger);
  const auto hash = hash_to_write(args, store, out);
  if (!hash) return;
  const std::optional<std::string_view> old = hash->find(args[2]);
  const std::optional<int64_t> number = parse_integer(old.value_or("0"));
  if (!number) return put_error(out, "ERR hash value is not an integer");
  int64_t sum = 0;
  if (__builtin_add_overflow(*number, *amount, &sum)) return put_error(out, kOverflow);
  replace_value(args, store, *hash, old, std::to_string(sum));
  store.notify(EventClass::kHash, "hincrby", args[1]);
  put_integer(out, sum);
}

void add_decimal_to_field(Args args, Store& store, std::string& out) {
  const std::optional<Decimal> amount = parse_decimal(args[3]);
  if (!amount) return put_error(out, kNotAFloat);
  if (!is_finite(*amount)) return put_error(out, "ERR value is NaN or Infinity");
  const auto hash = hash_to_write(args, store, out);
  if (!hash) return;
  const std::optional<std::string_view> old = hash->find(args[2]);
  const std::optional<Decimal> number = parse_decimal(old.value_or("0"));
  if (!number) return put_error(out, "ERR hash value is not a float");
  const std::optional<std::string> sum = sum_as_text(*number, *amount);
  if (!sum) return put_error(out, kNotFinite);
  replace_value(args, store, *hash, old, *sum);
  store.notify(EventClass::kHash, "hincrbyfloat", args[1]);
  put_bulk(out, *sum);
}

}  // namespace

std::span<const CommandSpec> hash_commands() {
  constexpr CommandFlags kLists = kRead | kLongReply;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"hdel", -3, kWriteFast, 1, 1, 1, "hash", "2.0.0", "Deletes fields, and the hash with its last field", erase_fields<Type::kHash>, {.needs = acl::kOnlyWrites}},
    {"hexists", 3, kReadFast, 1, 1, 1, "hash", "2.0.0", "Tells whether a field exists", has_field<Type::kHash>, {.needs = acl::kShowsNoValue}},
    {"hget", 3, kReadFast | kReturnsValues, 1, 1, 1, "hash", "2.0.0", "Returns the value of a field", get_field},
    {"hgetall", 2, kLists, 1, 1, 1, "hash", "2.0.0", "Returns all fields with their values", list_fields<true, true>, {.max_values = all_values}},
    {"hgetdel", -5, kWriteFast | kReturnsValues | kVersion4, 1, 1, 1, "hash", "9.1.0", "Returns the values of fields, and deletes them", get_and_delete_fields},
    {"hincrby", 4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Adds an amount to the number in a field", add_to_field},
    {"hincrbyfloat", 4, kGrowFast, 1, 1, 1, "hash", "2.6.0", "Adds a decimal number to the number in a field", add_decimal_to_field},
    {"hkeys", 2, kLists, 1, 1, 1, "hash", "2.0.0", "Returns the names of all fields", list_fields<true, false>, {.max_values = all_values}},
    {"hlen", 2, kReadFast, 1, 1, 1, "hash", "2.0.0", "Counts the fields", count_fields<Type::kHash>, {.needs = acl::kShowsNoValue}},
    {"hmget", -3, kReadFast | kReturnsValues, 1, 1, 1, "hash", "2.0.0", "Returns the values of several fields", get_fields},
    {"hmset", -4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Sets fields", set_fields<false>, {.needs = acl::kOnlyWrites}},
    {"hrandfield", -2, kLists, 1, 1, 1, "hash", "6.2.0", "Returns some fields", random_hash_fields},
    {"hscan", -3, kLists, 1, 1, 1, "hash", "2.8.0", "Iterates over the fields", scan_hash},
    {"hset", -4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Sets fields and counts the new ones", set_fields<true>, {.needs = acl::kOnlyWrites}},
    {"hsetnx", 4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Sets a field if it does not exist", set_field_if_new, {.needs = acl::kOnlyWrites}},
    {"hstrlen", 3, kReadFast, 1, 1, 1, "hash", "3.2.0", "Returns the length of a field's value", length_of_field, {.needs = acl::kShowsNoValue}},
    {"hvals", 2, kLists, 1, 1, 1, "hash", "2.0.0", "Returns the values of all fields", list_fields<false, true>, {.max_values = all_values}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
