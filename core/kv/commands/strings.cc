// The commands on strings, which are also counters.
#include <algorithm>
#include <limits>

#include "core/kv/commands/deadline.h"
#include "core/kv/commands/decimal.h"
#include "core/kv/commands/rows.h"
#include "core/kv/replies/errors.h"
#include "core/kv/table/reading.h"

namespace mneme::kv {

using namespace protocol;

namespace {

void set_and_notify(Store& store, std::string_view key, const Value& value) {
  store.put(key, value);
  store.notify(EventClass::kString, "set", key);
}

// For the writes that Redis counts as reads, too.
std::optional<StringValue> find_counted(Store& store, std::string_view key) {
  return Reading{store, store.log_time_ms()}.string(key);
}

void get(Args args, Reading& reading, std::string& out) {
  put_value_or_null(out, reading.store, reading.string(args[1]));
}

void get_many(Args args, Reading& reading, std::string& out) {
  const Args keys = args.subspan(1);
  const ReplyBound bound(reading, out);
  put_array(out, keys.size());
  for (const std::string_view& key : keys) {
    if (&key == keys.data() + 1) expect_alike(out, bound.begin, keys.size());
    const std::optional<StringValue> value = reading.string(key);
    if (!value || !is_string(value->kind)) {
      put_null(out);
    } else if (const size_t end = out.size(); !put_string(out, reading.store, *value)) {
      out.erase(bound.begin, end - bound.begin);
      return;
    }
    if (too_long(out, bound)) return;
  }
}

void length_of(Args args, Reading& reading, std::string& out) {
  auto head = reading.head(args[1]);
  if (!is_no_string(head, out)) put_integer(out, head ? static_cast<int64_t>(head->size) : 0);
}

void get_range(Args args, Reading& reading, std::string& out) {
  auto first = parse_integer(args[2]);
  auto last = parse_integer(args[3]);
  if (!first || !last) return put_error(out, kNotAnInteger);
  auto value = reading.string(args[1]);
  if (is_no_string(value, out)) return;
  int64_t size = value ? static_cast<int64_t>(value->size) : 0;
  int64_t from = *first;
  int64_t to = *last;
  if (size == 0 || (from < 0 && to < 0 && from > to)) return put_bulk(out, {});
  if (from < 0) from = std::max<int64_t>(size + from, 0);
  if (to < 0) to = std::max<int64_t>(size + to, 0);
  to = std::min(to, size - 1);
  if (from > to) return put_bulk(out, {});
  put_string(out, reading.store, *value, static_cast<size_t>(from), static_cast<size_t>(to + 1));
}

void get_typed(Args args, Reading& reading, std::string& out) {
  auto value = reading.string(args[1]);
  if (!value) return put_null(out);
  if (is_no_string(value, out)) return;
  const size_t begin = out.size();
  put_array(out, 2);
  if (value->kind != Kind::kNum) {
    put_bulk(out, "string");
    if (const size_t end = out.size(); !put_string(out, reading.store, *value)) out.erase(begin, end - begin);
  } else {
    put_bulk(out, "num");
    put_integer(out, parse_integer(value->bytes).value_or(0));
  }
}

// to_deadline() for a number in text, which must be positive. On failure appends an error reply and returns nothing.
std::optional<int64_t> positive_deadline(std::string_view text, Unit unit, bool absolute, const Store& store,
                                         std::string_view command, std::string& out) {
  auto number = parse_integer(text);
  if (!number) {
    put_error(out, kNotAnInteger);
    return std::nullopt;
  }
  int64_t ms = *number;
  if (ms <= 0 || !to_deadline(ms, unit, absolute, store)) {
    put_expire_error(out, command);
    return std::nullopt;
  }
  return std::max<int64_t>(ms, 1);  // 0 means "never expires"
}

// Sets a value that expires at `deadline_ms`. If that time has passed already, the key is deleted instead.
void put_until(Store& store, std::string_view key, std::string_view bytes, int64_t deadline_ms) {
  if (deadline_ms <= store.log_time_ms()) {
    store.expire_now(key);
  } else {
    set_and_notify(store, key, {Kind::kString, bytes, deadline_ms});
    store.notify(EventClass::kGeneric, "expire", key);
  }
}

// The options of SET, MSETEX and GETEX. These commands follow the same rules about which options exclude each other.
struct Options {
  bool only_new = false;                          // NX
  bool only_existing = false;                     // XX
  bool get = false;                               // SET ... GET: reply with the old value
  std::optional<std::string_view> only_if_equal;  // IFEQ
  bool keep_ttl = false;
  bool persist = false;
  enum class Expiry { kNone, kEx, kPx, kExat, kPxat } expiry = Expiry::kNone;
  std::string_view time;  // argument of the expiry option

  Unit unit() const { return expiry == Expiry::kEx || expiry == Expiry::kExat ? Unit::kSeconds : Unit::kMs; }
  bool absolute() const { return expiry == Expiry::kExat || expiry == Expiry::kPxat; }
};

// `may_compare`: IFEQ is an option.
bool parse_options(Args words, bool set, Options& o, bool may_compare = false) {
  using Expiry = Options::Expiry;
  for (size_t i = 0; i < words.size(); ++i) {
    std::string_view word = words[i];
    auto expiry_option = [&](std::string_view name, Expiry expiry) {
      if (!equals_ignoring_case(word, name) || o.keep_ttl || o.persist || i + 1 == words.size()) return false;
      if (o.expiry != Expiry::kNone && o.expiry != expiry) return false;
      o.expiry = expiry;
      o.time = words[++i];
      return true;
    };
    if (set && equals_ignoring_case(word, "nx") && !o.only_existing && !o.only_if_equal) {
      o.only_new = true;
    } else if (set && equals_ignoring_case(word, "xx") && !o.only_new && !o.only_if_equal) {
      o.only_existing = true;
    } else if (may_compare && equals_ignoring_case(word, "ifeq") && i + 1 < words.size() && !o.only_new &&
               !o.only_existing && !o.only_if_equal) {
      o.only_if_equal = words[++i];
    } else if (set && equals_ignoring_case(word, "get")) {
      o.get = true;
    } else if (set && equals_ignoring_case(word, "keepttl") && o.expiry == Expiry::kNone) {
      o.keep_ttl = true;
    } else if (!set && equals_ignoring_case(word, "persist") && o.expiry == Expiry::kNone) {
      o.persist = true;
    } else if (!expiry_option("ex", Expiry::kEx) && !expiry_option("px", Expiry::kPx) &&
               !expiry_option("exat", Expiry::kExat) && !expiry_option("pxat", Expiry::kPxat)) {
      return false;
    }
  }
  return true;
}

// `head`: of the key, which is no collection. Loads no value of another length.
bool has_value(Store& store, std::string_view key, const std::optional<Head>& head, std::string_view bytes) {
  if (!head || head->size != bytes.size()) return false;
  const std::optional<Value> value = store.find(key);
  return value && value->bytes == bytes;
}

void set(Args args, Store& store, std::string& out) {
  std::string_view key = args[1];
  std::string_view bytes = args[2];
  if (args.size() == 3) {
    set_and_notify(store, key, {Kind::kString, bytes, 0});
    return put_ok(out);
  }
  Options o;
  if (!parse_options(args.subspan(3), true, o, store.rules->valkey_options)) return put_error(out, kSyntaxError);
  int64_t deadline = 0;
  if (o.expiry != Options::Expiry::kNone) {
    auto ms = positive_deadline(o.time, o.unit(), o.absolute(), store, args[0], out);
    if (!ms) return;
    deadline = *ms;
  }
  auto before = store.head(key);
  if (o.get) store.count_lookup(before.has_value());
  if ((o.get || o.only_if_equal) && is_no_string(before, out)) return;
  bool done = !(o.only_new && before) && !(o.only_existing && !before) &&
              (!o.only_if_equal || has_value(store, key, before, *o.only_if_equal));
  if (o.get) {
    if (!put_value_or_null(out, store, store.string(key))) return;
  } else if (done) {
    put_ok(out);
  } else {
    put_null(out);
  }
  if (!done) return;
  if (deadline != 0) {
    put_until(store, key, bytes, deadline);
  } else {
    set_and_notify(store, key, {Kind::kString, bytes, o.keep_ttl && before ? before->expire_at_ms : 0});
  }
}

Idleness idleness_of_set(Args args) {
  Options o;
  if (args.size() == 3 || !parse_options(args.subspan(3), true, o)) return Idleness::kNever;
  return o.only_new ? Idleness::kWithFirstKey : o.only_existing ? Idleness::kWithoutFirstKey : Idleness::kNever;
}

template <Unit unit>
void set_for(Args args, Store& store, std::string& out) {
  auto deadline = positive_deadline(args[2], unit, false, store, args[0], out);
  if (!deadline) return;
  put_until(store, args[1], args[3], *deadline);
  put_ok(out);
}

void set_if_new(Args args, Store& store, std::string& out) {
  bool is_new = !store.head(args[1]);
  if (is_new) set_and_notify(store, args[1], {Kind::kString, args[2], 0});
  put_integer(out, is_new);
}

void get_and_set(Args args, Store& store, std::string& out) {
  auto value = find_counted(store, args[1]);
  if (!put_value_or_null(out, store, value)) return;
  set_and_notify(store, args[1], {Kind::kString, args[2], 0});
}

void get_and_delete(Args args, Store& store, std::string& out) {
  auto value = find_counted(store, args[1]);
  if (!put_value_or_null(out, store, value)) return;
  if (value) store.erase_and_notify(args[1]);
}

void get_and_expire(Args args, Store& store, std::string& out) {
  Options o;
  if (!parse_options(args.subspan(2), false, o)) return put_error(out, kSyntaxError);
  if (o.expiry != Options::Expiry::kNone && store.rules->valkey_replies &&
      !positive_deadline(o.time, o.unit(), o.absolute(), store, args[0], out))
    return;
  auto value = find_counted(store, args[1]);
  if (!value) return put_null(out);
  if (is_no_string(value, out)) return;
  if (o.expiry != Options::Expiry::kNone) {
    auto deadline = positive_deadline(o.time, o.unit(), o.absolute(), store, args[0], out);
    if (!deadline) return;
    if (!put_string(out, store, *value)) return;
    if (*deadline <= store.log_time_ms()) {
      store.expire_now(args[1]);
    } else {
      store.set_expiry(args[1], *deadline);
      store.notify(EventClass::kGeneric, "expire", args[1]);
    }
    return;
  }
  if (!put_string(out, store, *value) || !o.persist || value->expire_at_ms == 0) return;
  store.set_expiry(args[1], 0);
  store.notify(EventClass::kGeneric, "persist", args[1]);
}

void set_many(Args args, Store& store, std::string& out) {
  if (args.size() % 2 == 0) return put_arity_error(out, "mset");
  for (size_t i = 1; i < args.size(); i += 2) set_and_notify(store, args[i], {Kind::kString, args[i + 1], 0});
  put_ok(out);
}

void set_many_if_new(Args args, Store& store, std::string& out) {
  if (args.size() % 2 == 0) return put_arity_error(out, "msetnx");
  for (size_t i = 1; i < args.size(); i += 2)
    if (store.head(args[i])) return put_integer(out, 0);
  for (size_t i = 1; i < args.size(); i += 2) set_and_notify(store, args[i], {Kind::kString, args[i + 1], 0});
  put_integer(out, 1);
}

// MSETEX numkeys (key value)... [NX | XX] [EX | PX | EXAT | PXAT time | KEEPTTL]
void set_many_until(Args args, Store& store, std::string& out) {
  const int64_t keys = parse_integer(args[1]).value_or(0);
  if (keys < 1 || keys > INT32_MAX) return put_error(out, "ERR invalid numkeys value or out of range");
  if (2 + 2 * keys > std::ssize(args)) return put_error(out, kSyntaxError);
  const Args pairs = args.subspan(2, static_cast<size_t>(2 * keys));
  Options o;
  if (!parse_options(args.subspan(2 + pairs.size()), true, o) || o.get) return put_error(out, kSyntaxError);
  std::optional<int64_t> deadline;
  if (o.expiry != Options::Expiry::kNone) {
    deadline = positive_deadline(o.time, o.unit(), o.absolute(), store, args[0], out);
    if (!deadline) return;
  }
  for (size_t i = 0; (o.only_new || o.only_existing) && i < pairs.size(); i += 2)
    if (store.head(pairs[i]).has_value() != o.only_existing) return put_integer(out, 0);
  for (size_t i = 0; i < pairs.size(); i += 2) {
    if (deadline) {
      put_until(store, pairs[i], pairs[i + 1], *deadline);
    } else {
      const int64_t kept = o.keep_ttl ? store.head(pairs[i]).value_or(Head()).expire_at_ms : 0;
      set_and_notify(store, pairs[i], {Kind::kString, pairs[i + 1], kept});
    }
  }
  put_integer(out, 1);
}

void delete_if_equal(Args args, Store& store, std::string& out) {
  const std::optional<Head> head = store.head(args[1]);
  if (is_no_string(head, out)) return;
  put_integer(out, has_value(store, args[1], head, args[2]) && store.erase_and_notify(args[1]) ? 1 : 0);
}

// CAS key expected new: a missing key never matches. The key keeps its time to live, as with INCR and APPEND.
void compare_and_set(Args args, Store& store, std::string& out) {
  auto value = store.find(args[1]);
  if (is_no_string(value, out)) return;
  bool same = value && value->bytes == args[2];
  if (same) set_and_notify(store, args[1], {Kind::kString, args[3], value->expire_at_ms});
  put_integer(out, same);
}

void set_num(Args args, Store& store, std::string& out) {
  auto number = parse_integer(args[2]);
  if (!number || *number < std::numeric_limits<int32_t>::min() || *number > std::numeric_limits<int32_t>::max()) {
    return put_error(out, kNotAnInteger);
  }
  set_and_notify(store, args[1], {Kind::kNum, args[2], 0});
  put_ok(out);
}

void add_to(std::string_view key, int64_t amount, Store& store, std::string& out) {
  auto value = store.find(key);
  if (is_no_string(value, out)) return;
  auto number = value ? parse_integer(value->bytes) : std::optional<int64_t>(0);
  if (!number) return put_error(out, kNotAnInteger);
  int64_t sum = 0;
  if (__builtin_add_overflow(*number, amount, &sum)) return put_error(out, kOverflow);
  char digits[24];
  auto end = std::to_chars(digits, digits + sizeof digits, sum).ptr;
  store.put(key, {Kind::kString, {digits, end}, value ? value->expire_at_ms : 0});
  store.notify(EventClass::kString, "incrby", key);
  put_integer(out, sum);
}

template <int64_t amount>
void add(Args args, Store& store, std::string& out) {
  add_to(args[1], amount, store, out);
}

template <int sign>
void add_amount(Args args, Store& store, std::string& out) {
  auto amount = parse_integer(args[2]);
  if (!amount) return put_error(out, kNotAnInteger);
  if (sign < 0 && *amount == std::numeric_limits<int64_t>::min()) {
    return put_error(out, "ERR decrement would overflow");
  }
  add_to(args[1], sign * *amount, store, out);
}

void add_decimal(Args args, Store& store, std::string& out) {
  auto value = store.find(args[1]);
  if (is_no_string(value, out)) return;
  auto number = value ? parse_decimal(value->bytes) : Decimal(0);
  auto amount = parse_decimal(args[2]);
  if (!number || !amount) return put_error(out, kNotAFloat);
  const std::optional<std::string> sum = sum_as_text(*number, *amount);
  if (!sum) return put_error(out, kNotFinite);
  store.put(args[1], {Kind::kString, *sum, value ? value->expire_at_ms : 0});
  store.notify(EventClass::kString, "incrbyfloat", args[1]);
  put_bulk(out, *sum);
}

void append(Args args, Store& store, std::string& out) {
  auto value = store.string(args[1]);
  if (is_no_string(value, out)) return;
  const StringPatch patch{value ? value->size : 0, args[2]};
  const size_t size = patch.offset + patch.bytes.size();
  if (size > store.max_string_bytes()) return put_error(out, kStringTooLong);
  store.patch(args[1], {&patch, 1});
  store.notify(EventClass::kString, "append", args[1]);
  put_integer(out, static_cast<int64_t>(size));
}

void set_range(Args args, Store& store, std::string& out) {
  auto offset = parse_integer(args[2]);
  if (!offset) return put_error(out, kNotAnInteger);
  if (*offset < 0) return put_error(out, "ERR offset is out of range");
  const StringPatch patch{static_cast<size_t>(*offset), args[3]};
  auto value = store.string(args[1]);
  if (is_no_string(value, out)) return;
  const size_t size = value ? value->size : 0;
  if (patch.bytes.empty()) return put_integer(out, static_cast<int64_t>(size));
  const size_t end = patch.offset + patch.bytes.size();
  if (end > store.max_string_bytes()) return put_error(out, kStringTooLong);
  store.patch(args[1], {&patch, 1});
  store.notify(EventClass::kString, "setrange", args[1]);
  put_integer(out, static_cast<int64_t>(std::max(size, end)));
}

acl::KeyNeeds needs_of_set(Args args) {
  return has_word(args.subspan(3), "get") ? acl::kReadsAndWrites : acl::kOnlyWrites;
}

}  // namespace

std::span<const CommandSpec> string_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"append", 3, kGrowFast, 1, 1, 1, "string", "2.0.0", "Adds bytes to the end of a value, creating it when missing", append, {.needs = acl::kOnlyWrites}},
    {"cas", 4, kGrowFast, 1, 1, 1, "mneme", "0.1.0", "Replaces a value if it equals the expected one", compare_and_set},
    {"decr", 2, kGrowFast, 1, 1, 1, "string", "1.0.0", "Takes one from a number", add<-1>},
    {"decrby", 3, kGrowFast, 1, 1, 1, "string", "1.0.0", "Takes an amount from a number", add_amount<-1>},
    {"delifeq", 3, kWriteFast | kVersion4, 1, 1, 1, "string", "9.0.0", "Deletes a key if it has the given value", delete_if_equal, {.needs = acl::kOnlyWrites}},
    {"get", 2, kReadFast | kReturnsValues, 1, 1, 1, "string", "1.0.0", "Returns a value", get},
    {"getdel", 2, kWriteFast | kReturnsValues, 1, 1, 1, "string", "6.2.0", "Returns a value and deletes it", get_and_delete},
    {"getex", -2, kWriteFast | kMayExpire | kReturnsValues, 1, 1, 1, "string", "6.2.0", "Returns a value and changes its time to live", get_and_expire},
    {"getrange", 4, kRead | kReturnsValues, 1, 1, 1, "string", "2.4.0", "Returns part of a value", get_range},
    {"getset", 3, kGrowFast | kReturnsValues, 1, 1, 1, "string", "1.0.0", "Sets a value and answers the one before", get_and_set},
    {"incr", 2, kGrowFast, 1, 1, 1, "string", "1.0.0", "Adds one to a number", add<1>},
    {"incrby", 3, kGrowFast, 1, 1, 1, "string", "1.0.0", "Adds an amount to a number", add_amount<1>},
    {"incrbyfloat", 3, kGrowFast, 1, 1, 1, "string", "2.6.0", "Adds a decimal number to a number", add_decimal},
    {"mget", -2, kReadFast | kReturnsValues, 1, -1, 1, "string", "1.0.0", "Returns several values", get_many, {.gather = Gather::kInOrder}},
    {"mneme.gettyped", 2, kReadFast | kReturnsValues, 1, 1, 1, "mneme", "0.1.0", "Returns a value with its kind", get_typed},
    {"mneme.setnum", 3, kGrowFast, 1, 1, 1, "mneme", "0.1.0", "Sets a 32-bit number that keeps its kind", set_num, {.needs = acl::kOnlyWrites}},
    {"mset", -3, kGrow, 1, -1, 2, "string", "1.0.1", "Sets several values", set_many, {.gather = Gather::kAllOk, .needs = acl::kOnlyWrites, .is_cheap = true}},
    {"msetex", -4, kGrow | kMayExpire | kNumKeys | kVersion4, 1, 1, 2, "string", "9.1.0", "Sets several values with one time to live", set_many_until, {.needs = acl::kOnlyWrites}},
    {"msetnx", -3, kGrow, 1, -1, 2, "string", "1.0.1", "Sets several values if none of the keys exists", set_many_if_new, {.needs = acl::kOnlyWrites}},
    {"psetex", 4, kGrow | kMayExpire, 1, 1, 1, "string", "2.6.0", "Sets a value with a time to live in milliseconds", set_for<Unit::kMs>, {.needs = acl::kOnlyWrites, .is_cheap = true}},
    {"set", -3, kGrow | kMayExpire | kOptionReturnsValue, 1, 1, 1, "string", "1.0.0", "Sets a value", set, {.find_needs = needs_of_set, .is_cheap = true, .find_idleness = idleness_of_set}},
    {"setex", 4, kGrow | kMayExpire, 1, 1, 1, "string", "2.0.0", "Sets a value with a time to live in seconds", set_for<Unit::kSeconds>, {.needs = acl::kOnlyWrites, .is_cheap = true}},
    {"setnx", 3, kGrowFast, 1, 1, 1, "string", "1.0.0", "Sets a value if the key does not exist", set_if_new, {.needs = acl::kOnlyWrites, .find_idleness = always<Idleness::kWithFirstKey>}},
    {"setrange", 4, kGrow, 1, 1, 1, "string", "2.2.0", "Overwrites part of a value", set_range, {.needs = acl::kOnlyWrites}},
    {"strlen", 2, kReadFast, 1, 1, 1, "string", "2.2.0", "Returns a value's length", length_of, {.needs = acl::kShowsNoValue}},
    {"substr", 4, kRead | kReturnsValues, 1, 1, 1, "string", "1.0.0", "Returns part of a value", get_range},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
