// The commands that treat a string as an array of bits. Bit 0 is the highest bit of the first byte.
#include <algorithm>
#include <bit>
#include <functional>

#include "core/base/bytes.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"
#include "core/kv/work.h"

namespace mneme::kv::bitmaps {

using namespace protocol;

namespace {

// Bits beyond the end are 0.
bool bit_at(std::string_view bytes, size_t at) {
  return at / 8 < bytes.size() && (bytes[at / 8] & (0x80 >> at % 8)) != 0;
}

void assign_bit(std::string& bytes, size_t at, bool bit) {
  if (bit_at(bytes, at) != bit) bytes[at / 8] = static_cast<char>(bytes[at / 8] ^ (0x80 >> at % 8));
}

// The 64 bits from `at` on, which is a multiple of 8, in no particular order.
uint64_t word_at(std::string_view bytes, size_t at) { return load_le<uint64_t>(as_bytes(bytes).data() + at / 8); }

// `text` counts in units of `unit_bits`.
Result<size_t> parse_offset(std::string_view text, size_t unit_bits = 1) {
  const int64_t offset = parse_integer(text).value_or(-1);
  if (offset < 0 || static_cast<size_t>(offset) > (8 * limits::kMaxValueBytes - 1) / unit_bits)
    return rejected("ERR bit offset is not an integer or out of range");
  return offset * unit_bits;
}

// A copy that has at least `bits` bits.
std::string padded(std::string_view bytes, size_t bits) {
  std::string copy(bytes);
  copy.resize(std::max(bytes.size(), (bits + 7) / 8));
  return copy;
}

Result<void> get_bit(Args args, Reading& reading, std::string& out) {
  const size_t at = TRY(parse_offset(args[2]));
  const Value value = TRY(checked_string(reading.find(args[1]))).value_or(Value());
  put_integer(out, bit_at(value.bytes, at) ? 1 : 0);
  return {};
}

Result<void> set_bit(Args args, Store& store, std::string& out) {
  const size_t at = TRY(parse_offset(args[2]));
  if (args[3] != "0" && args[3] != "1") return rejected("ERR bit is not an integer or out of range");
  const bool bit = args[3] == "1";
  const Value old = TRY(checked_string(store.find(args[1]))).value_or(Value());
  put_integer(out, bit_at(old.bytes, at) ? 1 : 0);
  if (at / 8 < old.bytes.size() && bit_at(old.bytes, at) == bit) return {};
  std::string bytes = padded(old.bytes, at + 1);
  assign_bit(bytes, at, bit);
  store.put(args[1], {Kind::kString, bytes, old.expire_at_ms});
  store.notify(EventClass::kString, "setbit", args[1]);
  return {};
}

// The arguments "first last [BYTE | BIT]". Negative indexes count from the end.
struct BitRange {
  int64_t first = 0;
  int64_t last = -1;
  size_t unit_bits = 8;

  // The bits [begin, end) of a string.
  std::pair<size_t, size_t> bits_of(std::string_view bytes) const {
    const auto size = static_cast<int64_t>(8 * bytes.size() / unit_bits);
    const auto from_start = [&](int64_t index) {
      return std::clamp<int64_t>(index < 0 ? index + size : index, 0, size);
    };
    return {from_start(first) * unit_bits, std::min(from_start(last) + 1, size) * unit_bits};
  }
};

Result<size_t> parse_unit(std::string_view word) {
  if (equals_ignoring_case(word, "bit")) return 1;
  if (equals_ignoring_case(word, "byte")) return 8;
  return rejected(kSyntaxError);
}

// For processors of any age, GCC makes a function call of std::popcount().
int64_t ones_of(uint64_t word) {
  word -= word >> 1 & 0x5555'5555'5555'5555;
  word = (word & 0x3333'3333'3333'3333) + (word >> 2 & 0x3333'3333'3333'3333);
  return static_cast<int64_t>(((word + (word >> 4)) & 0x0f0f'0f0f'0f0f'0f0f) * 0x0101'0101'0101'0101 >> 56);
}

// `words`: the arguments after the key.
Result<int64_t> count_ones(std::string_view bytes, Args words, Meter& meter) {
  if (words.size() == 1 || words.size() > 3) return rejected(kSyntaxError);
  BitRange range;
  if (!words.empty()) {
    range.first = TRY(checked_integer(words[0]));
    range.last = TRY(checked_integer(words[1]));
    if (range.first < 0 && range.last < range.first) return 0;
  }
  if (words.size() == 3) range.unit_bits = TRY(parse_unit(words[2]));
  int64_t ones = 0;
  const auto [begin, end] = range.bits_of(bytes);
  meter.spend_unpriced(work_of_reading((end - std::min(begin, end)) / 8));
  size_t at = begin;
  for (; at < end && at % 8 != 0; ++at) ones += bit_at(bytes, at) ? 1 : 0;
  for (; at + 64 <= end; at += 64) ones += ones_of(word_at(bytes, at));
  for (; at < end; ++at) ones += bit_at(bytes, at) ? 1 : 0;
  return ones;
}

Result<void> count_bits(Args args, Reading& reading, std::string& out) {
  const std::optional<Value> value = TRY(checked_string(reading.find(args[1])));
  put_integer(out, value ? TRY(count_ones(value->bytes, args.subspan(2), reading.store.meter)) : 0);
  return {};
}

// `words`: the arguments after the bit. Without a last index, the string counts as followed by zeros.
Result<int64_t> position_of(bool bit, std::string_view bytes, Args words, Meter& meter) {
  if (words.size() > 3) return rejected(kSyntaxError);
  const bool has_last = words.size() >= 2;
  BitRange range;
  if (!words.empty()) range.first = TRY(checked_integer(words[0]));
  if (words.size() == 3) range.unit_bits = TRY(parse_unit(words[2]));
  if (has_last) range.last = TRY(checked_integer(words[1]));
  const auto [begin, end] = range.bits_of(bytes);
  const uint64_t word_without_bit = bit ? 0 : UINT64_MAX;
  size_t at = begin;
  while (at < end && bit_at(bytes, at) != bit)
    at += at % 8 == 0 && at + 64 <= end && word_at(bytes, at) == word_without_bit ? 64 : 1;
  meter.spend_unpriced(work_of_copying((at - begin) / 8));
  if (at < end) return at;
  return bit || has_last || begin >= end ? -1 : static_cast<int64_t>(end);
}

Result<void> find_bit(Args args, Reading& reading, std::string& out) {
  const int64_t bit = TRY(checked_integer(args[2]));
  if (bit != 0 && bit != 1) return rejected("ERR The bit argument must be 1 or 0.");
  if (const std::optional<Value> value = TRY(checked_string(reading.find(args[1])))) {
    put_integer(out, TRY(position_of(bit == 1, value->bytes, args.subspan(3), reading.store.meter)));
  } else {
    put_integer(out, bit == 1 ? -1 : 0);
  }
  return {};
}

Result<void> combine_bits(Args args, Store& store, std::string& out) {
  const auto is = [&](std::string_view operation) { return equals_ignoring_case(args[1], operation); };
  if (!is("and") && !is("or") && !is("xor") && !is("not")) return rejected(kSyntaxError);
  if (is("not") && args.size() > 4) return rejected("ERR BITOP NOT must be called with a single source key.");
  std::vector<std::string_view> sources;
  WorkLimit work(store);
  Reading reading{store, store.log_time_ms()};
  for (const std::string_view key : args.subspan(3)) {
    sources.push_back(TRY(checked_string(reading.find(key))).value_or(Value()).bytes);
    TRY(work.spend(sources.back().size() / 8));
  }
  const auto [shortest, longest] = std::ranges::minmax(sources, {}, &std::string_view::size);

  // The result begins as the neutral element; NOT is XOR with ones. Short sources count as padded with zeros.
  std::string result(is("and") || is("not") ? shortest.size() : 0, '\xff');
  result.resize(longest.size());
  const auto fold_with = [&](auto operation) {
    for (const std::string_view source : sources) {
      std::transform(source.begin(), source.end(), result.begin(), result.begin(), operation);
      store.meter.spend_aside(source.size() / 8);
    }
  };
  if (is("and")) {
    fold_with(std::bit_and<char>());
  } else if (is("or")) {
    fold_with(std::bit_or<char>());
  } else {
    fold_with(std::bit_xor<char>());
  }
  if (result.empty()) {
    store.erase_and_notify(args[2]);
  } else {
    store.put(args[2], {Kind::kString, result, 0});
    store.notify(EventClass::kString, "set", args[2]);
  }
  put_number(out, result.size());
  return {};
}

using Wide = __int128;  // holds every sum of a field and an argument

enum class Overflow : uint8_t { kWrap, kSaturate, kFail };

// An integer within a string.
struct BitField {
  bool is_signed = false;
  size_t width = 0;
  size_t offset = 0;

  Wide mask() const { return (Wide{1} << width) - 1; }
  Wide least() const { return is_signed ? -(Wide{1} << (width - 1)) : 0; }
  int64_t wrapped(Wide number) const { return static_cast<int64_t>(((number - least()) & mask()) + least()); }

  std::optional<int64_t> fitted(Wide number, Overflow overflow) const {
    const Wide nearest = std::clamp(number, least(), least() + mask());
    if (overflow == Overflow::kFail && nearest != number) return std::nullopt;
    return wrapped(overflow == Overflow::kWrap ? number : nearest);
  }
  int64_t load(std::string_view bytes) const {
    Wide number = 0;
    for (size_t i = 0; i < width; ++i) number = 2 * number + (bit_at(bytes, offset + i) ? 1 : 0);
    return wrapped(number);
  }
  void store(std::string& bytes, int64_t number) const {
    for (size_t i = 0; i < width; ++i) assign_bit(bytes, offset + i, (number >> (width - 1 - i) & 1) != 0);
  }
};

// `type` is like "i16" or "u4". An `offset` like "#3" counts in fields.
Result<BitField> parse_field(std::string_view type, std::string_view offset) {
  BitField field{.is_signed = type.starts_with('i')};
  if (field.is_signed || type.starts_with('u')) field.width = parse_integer(type.substr(1)).value_or(0);
  if (field.width == 0 || field.width > (field.is_signed ? 64U : 63U))
    return rejected("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.");
  field.offset = TRY(offset.starts_with('#') ? parse_offset(offset.substr(1), field.width) : parse_offset(offset));
  return field;
}

Result<Overflow> parse_overflow(std::string_view word) {
  if (equals_ignoring_case(word, "wrap")) return Overflow::kWrap;
  if (equals_ignoring_case(word, "sat")) return Overflow::kSaturate;
  if (equals_ignoring_case(word, "fail")) return Overflow::kFail;
  return rejected("ERR Invalid OVERFLOW type specified");
}

enum class Verb : uint8_t { kGet, kSet, kIncrement };

struct FieldAccess {
  Verb verb = Verb::kGet;
  BitField field;
  int64_t argument = 0;
  Overflow overflow = Overflow::kWrap;

  // Returns the reply; nothing after an overflow with FAIL.
  std::optional<int64_t> apply(std::string& bytes) const {
    const int64_t old = field.load(bytes);
    if (verb == Verb::kGet) return old;
    // As in Redis, SET of an unsigned field takes a negative argument for a very large one.
    const Wide assigned = field.is_signed ? Wide{argument} : Wide{static_cast<uint64_t>(argument)};
    const std::optional<int64_t> result = field.fitted(verb == Verb::kSet ? assigned : Wide{old} + argument, overflow);
    if (!result) return std::nullopt;
    field.store(bytes, *result);
    return verb == Verb::kSet ? old : *result;
  }
};

struct FieldAccesses {
  std::vector<FieldAccess> list;
  size_t written_bits = 0;  // the end of the last field that is written
};

Result<FieldAccesses> parse_accesses(Args args) {
  FieldAccesses accesses;
  FieldAccess access;  // its overflow carries over to the next one
  for (size_t at = 2; at < args.size(); ++at) {
    if (has_option(args, at, "overflow", 1)) {
      access.overflow = TRY(parse_overflow(args[++at]));
      continue;
    }
    if (has_option(args, at, "get", 2)) {
      access.verb = Verb::kGet;
    } else if (has_option(args, at, "set", 3)) {
      access.verb = Verb::kSet;
    } else if (has_option(args, at, "incrby", 3)) {
      access.verb = Verb::kIncrement;
    } else {
      return rejected(kSyntaxError);
    }
    access.field = TRY(parse_field(args[at + 1], args[at + 2]));
    at += 2;
    if (access.verb != Verb::kGet) {
      access.argument = TRY(checked_integer(args[++at]));
      accesses.written_bits = std::max(accesses.written_bits, access.field.offset + access.field.width);
    }
    accesses.list.push_back(access);
  }
  return accesses;
}

Result<void> read_bit_fields(Args args, Reading& reading, std::string& out) {
  const FieldAccesses accesses = TRY(parse_accesses(args));
  if (accesses.written_bits > 0) return rejected("ERR BITFIELD_RO only supports the GET subcommand");
  const Value value = TRY(checked_string(reading.find(args[1]))).value_or(Value());
  put_array(out, accesses.list.size());
  for (const FieldAccess& access : accesses.list) put_integer(out, access.field.load(value.bytes));
  return {};
}

Result<void> access_bit_fields(Args args, Store& store, std::string& out) {
  const FieldAccesses accesses = TRY(parse_accesses(args));
  if (accesses.written_bits == 0) {
    Reading reading{store, store.log_time_ms()};
    return read_bit_fields(args, reading, out);
  }
  const Value old = TRY(checked_string(store.find(args[1]))).value_or(Value());
  if (accesses.written_bits > 8 * limits::kMaxValueBytes) return rejected(kStringTooLong);
  std::string bytes = padded(old.bytes, accesses.written_bits);
  store.meter.spend_unpriced(work_of_copying(bytes.size()));
  put_array(out, accesses.list.size());
  for (const FieldAccess& access : accesses.list) {
    const std::optional<int64_t> reply = access.apply(bytes);
    reply ? put_integer(out, *reply) : put_null(out);
  }
  if (bytes == old.bytes) return {};
  store.put(args[1], {Kind::kString, bytes, old.expire_at_ms});
  store.notify(EventClass::kString, "setbit", args[1]);
  return {};
}

acl::KeyNeeds needs_of_bitfield(Args args) {
  const Args options = args.subspan(2);
  return has_word(options, "set") || has_word(options, "incrby") ? acl::kReadsAndWrites : acl::kOnlyReads;
}

// clang-format off
constexpr CommandSpec kRows[] = {
  {"bitcount", -2, kRead | kVersion2, 1, 1, 1, "bitmap", "2.6.0", "Counts the bits that are set", replying<count_bits>},
  {"bitfield", -2, kGrow | kVersion2, 1, 1, 1, "bitmap", "3.2.0", "Reads and changes integers of any width within a value", replying<access_bit_fields>, {.find_needs = needs_of_bitfield}},
  {"bitfield_ro", -2, kReadFast | kVersion2, 1, 1, 1, "bitmap", "6.0.0", "Reads integers of any width within a value", replying<read_bit_fields>},
  {"bitop", -4, kGrow | kVersion2, 2, -1, 1, "bitmap", "2.6.0", "Combines values bit by bit, and stores the result", replying<combine_bits>, {.needs = acl::kStoresInFirstKey}},
  {"bitpos", -3, kRead | kVersion2, 1, 1, 1, "bitmap", "2.8.7", "Finds the first bit that is set, or clear", replying<find_bit>},
  {"getbit", 3, kReadFast | kVersion2, 1, 1, 1, "bitmap", "2.2.0", "Returns one bit", replying<get_bit>},
  {"setbit", 4, kGrow | kVersion2, 1, 1, 1, "bitmap", "2.2.0", "Sets or clears one bit", replying<set_bit>},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::bitmaps

std::span<const mneme::kv::CommandSpec> mneme::kv::bit_commands() { return bitmaps::kRows; }
