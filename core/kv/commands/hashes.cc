// The commands on hashes.
#include <algorithm>
#include <set>

#include "core/base/hash.h"
#include "core/kv/commands/decimal.h"
#include "core/kv/errors.h"
#include "core/kv/execute.h"
#include "core/kv/scan_options.h"

namespace mneme::kv {

using namespace protocol;

namespace {

// The hash of the command's key. Nothing, and an error reply: the key has another type.
template <class Source>
std::optional<HashView> hash_of(Args args, Source& source, std::string& out) {
  std::optional<HashView> hash = source.hash(args[1]);
  if (!hash) put_error(out, kWrongType);
  return hash;
}

void put_field_value(std::string& out, std::optional<std::string_view> value) {
  value ? put_bulk(out, *value) : put_null(out);
}

void get_field(Args args, Reading& reading, std::string& out) {
  if (const auto hash = hash_of(args, reading, out)) put_field_value(out, hash->find(args[2]));
}

void get_fields(Args args, Reading& reading, std::string& out) {
  const auto hash = hash_of(args, reading, out);
  if (!hash) return;
  const size_t begin = out.size();
  put_array(out, args.size() - 2);
  for (const std::string_view name : args.subspan(2)) {
    put_field_value(out, hash->find(name));
    if (too_long(out, begin)) return;
  }
}

void has_field(Args args, Reading& reading, std::string& out) {
  if (const auto hash = hash_of(args, reading, out)) put_integer(out, hash->find(args[2]) ? 1 : 0);
}

void count_fields(Args args, Reading& reading, std::string& out) {
  if (const auto hash = hash_of(args, reading, out)) put_integer(out, static_cast<int64_t>(hash->size()));
}

void length_of_field(Args args, Reading& reading, std::string& out) {
  if (const auto hash = hash_of(args, reading, out)) put_integer(out, std::ssize(hash->find(args[2]).value_or("")));
}

template <bool names, bool values>
void list_fields(Args args, Reading& reading, std::string& out) {
  const auto hash = hash_of(args, reading, out);
  if (!hash) return;
  const size_t begin = out.size();
  (names && values ? put_map : put_array)(out, hash->size());
  hash->visit(0, [&](FieldView field) {
    if (names) put_bulk(out, field.name);
    if (values) put_bulk(out, field.value);
    return out.size() - begin <= limits::kMaxReplyBytes;
  });
  too_long(out, begin);
}

// `count` different ranks below `size`, by Floyd's algorithm.
std::set<size_t> distinct_ranks(size_t count, size_t size, uint64_t pick) {
  std::set<size_t> ranks;
  for (size_t bound = size - count; bound < size; ++bound)
    if (!ranks.insert(mix(pick + bound) % (bound + 1)).second) ranks.insert(bound);
  return ranks;
}

// HRANDFIELD key [count [WITHVALUES]]. A negative count allows repetitions.
void random_fields(Args args, Reading& reading, std::string& out) {
  constexpr size_t kLeastFieldBytes = 6;  // in a reply
  const bool with_values = args.size() == 4;
  const std::optional<int64_t> count = args.size() > 2 ? parse_integer(args[2]) : 1;
  if (!count) return put_error(out, kNotAnInteger);
  if (*count == INT64_MIN)
    return put_error(out, "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
  if (args.size() > 4 || (with_values && !equals_ignoring_case(args[3], "withvalues")))
    return put_error(out, kSyntaxError);
  if (with_values && std::abs(*count) > INT64_MAX / 2) return put_error(out, "ERR value is out of range");
  const auto hash = hash_of(args, reading, out);
  if (!hash) return;
  const size_t size = hash->size();
  if (args.size() == 2) return size == 0 ? put_null(out) : put_bulk(out, hash->nth(mix(reading.pick) % size).name);

  const auto wanted = static_cast<size_t>(std::abs(*count));
  const size_t returned = *count < 0 && size > 0 ? wanted : std::min(wanted, size);
  if (returned > limits::kMaxReplyBytes / kLeastFieldBytes) return put_error(out, kReplyTooLong);
  const size_t begin = out.size();
  (with_values ? put_pairs : put_array)(out, returned);
  auto put = [&](FieldView field) {
    put_bulk(out, field.name);
    if (with_values) put_bulk(out, field.value);
    return out.size() - begin <= limits::kMaxReplyBytes;
  };
  if (*count < 0) {
    for (size_t i = 0; i < returned && put(hash->nth(mix(reading.pick + i) % size));) ++i;
  } else if (returned == size) {
    hash->visit(0, put);
  } else {
    for (const size_t rank : distinct_ranks(returned, size, reading.pick))
      if (!put(hash->nth(rank))) break;
  }
  too_long(out, begin);
}

// HSCAN key cursor [MATCH pattern] [COUNT n]. The cursor is a position (hash_view.h), so any replica can continue.
void scan_fields(Args args, Reading& reading, std::string& out) {
  const std::optional<uint64_t> cursor = parse_cursor(args[2]);
  if (!cursor) return put_error(out, "ERR invalid cursor");
  const auto hash = hash_of(args, reading, out);
  if (!hash) return;
  ScanOptions options;
  if (hash->size() > 0) {  // Redis does not look at the options for a missing key
    if (const auto wrong = parse_scan_options(args.subspan(3), options)) return put_error(out, *wrong);
    if (options.type) return put_error(out, kSyntaxError);
  }
  std::string fields;
  size_t count = 0;
  size_t left = std::min(static_cast<size_t>(options.count), kMaxScanItems);
  const uint64_t next = hash->visit(*cursor, [&](FieldView field) {
    if (glob_matches(options.pattern, field.name)) {
      put_bulk(fields, field.name);
      put_bulk(fields, field.value);
      count += 2;
    }
    left -= left > 0 ? 1 : 0;
    return left > 0 && fields.size() <= kEnoughScanBytes;
  });
  put_array(out, 2);
  put_bulk(out, std::to_string(next));
  put_array(out, count);
  out += fields;
}

// For a command whose further arguments are names and values: the same as hash_of(), but also refuses long names, and
// growth of a hash that has reached its limit.
std::optional<HashView> hash_to_write(Args args, Store& store, std::string& out) {
  for (size_t i = 2; i < args.size(); i += 2) {
    // A name is part of a key of the sorted files, and such keys stand in indexes and manifests.
    if (args[i].size() <= limits::kMaxKeyBytes) continue;
    put_error(out, "ERR field name exceeds maximum allowed size of 65535 bytes");
    return std::nullopt;
  }
  std::optional<HashView> hash = hash_of(args, store, out);
  if (!hash || store.collection_limit == 0 || hash->bytes < store.collection_limit) return hash;
  for (size_t i = 2; i < args.size(); i += 2) {
    if (const auto old = hash->find(args[i]); old && args[i + 1].size() <= old->size()) continue;
    put_error(out, fmt::format("OOM the hash has {} bytes; a collection must fit into {} bytes, a quarter of maxmemory",
                               hash->bytes, store.collection_limit));
    return std::nullopt;
  }
  return hash;
}

// HSET replies with the number of new fields, HMSET with OK.
template <bool counts>
void set_fields(Args args, Store& store, std::string& out) {
  if (args.size() % 2 != 0) return put_arity_error(out, counts ? "hset" : "hmset");
  if (!hash_to_write(args, store, out)) return;
  int64_t added = 0;
  for (size_t i = 2; i < args.size(); i += 2) added += store.set_field(args[1], args[i], args[i + 1]) ? 1 : 0;
  counts ? put_integer(out, added) : put_ok(out);
}

void set_field_if_new(Args args, Store& store, std::string& out) {
  if (const auto hash = hash_to_write(args, store, out))
    put_integer(out, !hash->find(args[2]) && store.set_field(args[1], args[2], args[3]) ? 1 : 0);
}

void erase_fields(Args args, Store& store, std::string& out) {
  if (!hash_of(args, store, out)) return;
  int64_t erased = 0;
  for (const std::string_view name : args.subspan(2)) erased += store.erase_field(args[1], name) ? 1 : 0;
  put_integer(out, erased);
}

void add_to_field(Args args, Store& store, std::string& out) {
  const std::optional<int64_t> amount = parse_integer(args[3]);
  if (!amount) return put_error(out, kNotAnInteger);
  const auto hash = hash_to_write(args, store, out);
  if (!hash) return;
  const std::optional<int64_t> number = parse_integer(hash->find(args[2]).value_or("0"));
  if (!number) return put_error(out, "ERR hash value is not an integer");
  int64_t sum = 0;
  if (__builtin_add_overflow(*number, *amount, &sum)) return put_error(out, kOverflow);
  store.set_field(args[1], args[2], std::to_string(sum));
  put_integer(out, sum);
}

void add_decimal_to_field(Args args, Store& store, std::string& out) {
  const std::optional<Decimal> amount = parse_decimal(args[3]);
  if (!amount) return put_error(out, kNotAFloat);
  if (!is_finite(*amount)) return put_error(out, "ERR value is NaN or Infinity");
  const auto hash = hash_to_write(args, store, out);
  if (!hash) return;
  const std::optional<Decimal> number = parse_decimal(hash->find(args[2]).value_or("0"));
  if (!number) return put_error(out, "ERR hash value is not a float");
  const std::optional<std::string> sum = sum_as_text(*number, *amount);
  if (!sum) return put_error(out, kNotFinite);
  store.set_field(args[1], args[2], *sum);
  put_bulk(out, *sum);
}

}  // namespace

std::span<const CommandSpec> hash_commands() {
  constexpr uint32_t kLists = kRead | kLongReply;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"hdel", -3, kWriteFast, 1, 1, 1, "hash", "2.0.0", "Deletes fields, and the hash with its last field", erase_fields},
    {"hexists", 3, kReadFast, 1, 1, 1, "hash", "2.0.0", "Tells whether a field exists", has_field},
    {"hget", 3, kReadFast | kReturnsValues, 1, 1, 1, "hash", "2.0.0", "Returns the value of a field", get_field},
    {"hgetall", 2, kLists, 1, 1, 1, "hash", "2.0.0", "Returns all fields with their values", list_fields<true, true>},
    {"hincrby", 4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Adds an amount to the number in a field", add_to_field},
    {"hincrbyfloat", 4, kGrowFast, 1, 1, 1, "hash", "2.6.0", "Adds a decimal number to the number in a field", add_decimal_to_field},
    {"hkeys", 2, kLists, 1, 1, 1, "hash", "2.0.0", "Returns the names of all fields", list_fields<true, false>},
    {"hlen", 2, kReadFast, 1, 1, 1, "hash", "2.0.0", "Counts the fields", count_fields},
    {"hmget", -3, kReadFast | kReturnsValues, 1, 1, 1, "hash", "2.0.0", "Returns the values of several fields", get_fields},
    {"hmset", -4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Sets fields", set_fields<false>},
    {"hrandfield", -2, kLists, 1, 1, 1, "hash", "6.2.0", "Returns some fields", random_fields},
    {"hscan", -3, kLists, 1, 1, 1, "hash", "2.8.0", "Iterates over the fields", scan_fields},
    {"hset", -4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Sets fields and counts the new ones", set_fields<true>},
    {"hsetnx", 4, kGrowFast, 1, 1, 1, "hash", "2.0.0", "Sets a field if it does not exist", set_field_if_new},
    {"hstrlen", 3, kReadFast, 1, 1, 1, "hash", "3.2.0", "Returns the length of a field's value", length_of_field},
    {"hvals", 2, kLists, 1, 1, 1, "hash", "2.0.0", "Returns the values of all fields", list_fields<false, true>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
