// The commands that treat a string as an array of bits. Bit 0 is the highest bit of the first byte.
#include <algorithm>
#include <bit>
#include <map>

#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"
#include "core/kv/costs/work.h"
#include "core/kv/pages/bit_kernels.h"

namespace mneme::kv::bitmaps {

using namespace protocol;

namespace {

uint8_t mask_of(size_t bit) { return 0x80 >> bit % 8; }

// The bits of the byte at `offset` that lie in [begin, end).
uint8_t mask_of(size_t offset, size_t begin, size_t end) {
  const auto from = [offset](size_t bit) { return 0xff >> (std::clamp(bit, 8 * offset, 8 * offset + 8) - 8 * offset); };
  return static_cast<uint8_t>(from(begin) & ~from(end));
}

// `source` is a Store or a Reading.
Result<std::optional<StringValue>> bitmap_of(auto& source, std::string_view key) {
  std::optional<StringValue> value = source.string(key);
  if (value && !is_string(value->kind)) return rejected(kWrongType);
  return value;
}

// `text` counts in units of `unit_bits`.
Result<size_t> parse_offset(const Store& store, std::string_view text, size_t unit_bits = 1) {
  const int64_t offset = parse_integer(text).value_or(-1);
  if (offset < 0 || static_cast<size_t>(offset) > (8 * store.max_string_bytes() - 1) / unit_bits)
    return rejected("ERR bit offset is not an integer or out of range");
  return offset * unit_bits;
}

Result<void> get_bit(Args args, Reading& reading, std::string& out) {
  const size_t at = TRY(parse_offset(reading.store, args[2]));
  const std::optional<StringValue> value = TRY(bitmap_of(reading, args[1]));
  put_integer(out, value && (value->byte_at(at / 8) & mask_of(at)) != 0 ? 1 : 0);
  return {};
}

Result<void> set_bit(Args args, Store& store, std::string& out) {
  const size_t at = TRY(parse_offset(store, args[2]));
  if (args[3] != "0" && args[3] != "1") return rejected("ERR bit is not an integer or out of range");
  const StringValue value = TRY(bitmap_of(store, args[1])).value_or(StringValue());
  const uint8_t old = value.byte_at(at / 8);
  put_integer(out, (old & mask_of(at)) != 0 ? 1 : 0);
  const auto byte = static_cast<uint8_t>(args[3] == "1" ? old | mask_of(at) : old & ~mask_of(at));
  if (at / 8 < value.size && byte == old) return {};
  const StringPatch patch{at / 8, as_text({&byte, 1})};
  store.patch(args[1], {&patch, 1});
  store.notify(EventClass::kString, "setbit", args[1]);
  return {};
}

// The arguments "first last [BYTE | BIT]". Negative indexes count from the end.
struct BitRange {
  int64_t first = 0;
  int64_t last = -1;
  size_t unit_bits = 8;

  // The bits [begin, end) of a string.
  std::pair<size_t, size_t> bits_of(const StringValue& value) const {
    const auto size = static_cast<int64_t>(8 * value.size / unit_bits);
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

// `words`: the arguments after the key.
Result<int64_t> count_ones(const StringValue& value, Args words, Meter& meter) {
  if (words.size() > 3) return rejected(kSyntaxError);
  BitRange range;
  if (!words.empty()) {
    range.first = TRY(checked_integer(words[0]));
    if (words.size() > 1) range.last = TRY(checked_integer(words[1]));
    if (range.first < 0 && range.last < range.first) return 0;
  }
  if (words.size() == 3) range.unit_bits = TRY(parse_unit(words[2]));
  const auto [begin, end] = range.bits_of(value);
  if (begin >= end) return 0;
  const size_t first = begin / 8, last = (end - 1) / 8;
  if (is_whole_string(value.kind)) meter.spend_unpriced((last - first) / 8);
  uint64_t ones = value.ones(first, last + 1);
  if (begin % 8 != 0) ones -= std::popcount<uint8_t>(value.byte_at(first) & mask_of(first, 0, begin));
  if (end % 8 != 0) ones -= std::popcount<uint8_t>(value.byte_at(last) & mask_of(last, end, SIZE_MAX));
  return ones;
}

bool has_only_start(Args args) { return args.size() == 3; }

// Checks the range in `words` before the key is read, as Valkey does. Redis 7.0 looks at the key first.
Result<void> check_bit_range(Args words, const Store& store, bool is_unit_first) {
  if (!store.rules->valkey_replies) return {};
  if (words.size() > 3) return rejected(kSyntaxError);
  for (size_t at = 0; at < words.size(); ++at) {
    if (at == (is_unit_first ? 1 : 2) && words.size() == 3) TRY(parse_unit(words[2]));
    if (at < 2) TRY(checked_integer(words[at]));
  }
  return {};
}

Result<void> count_bits(Args args, Reading& reading, std::string& out) {
  TRY(check_bit_range(args.subspan(2), reading.store, /*is_unit_first=*/false));
  const std::optional<StringValue> value = TRY(bitmap_of(reading, args[1]));
  if (value && has_only_start(args) && !reading.store.rules->valkey_options) return rejected(kSyntaxError);
  put_integer(out, value ? TRY(count_ones(*value, args.subspan(2), reading.store.meter)) : 0);
  return {};
}

// Returns the position of the first bit in [begin, end) that equals `bit`, or `end` if there is none.
size_t first_position(bool bit, const StringValue& value, size_t begin, size_t end) {
  const uint8_t without_bit = bit ? 0 : UINT8_MAX;
  size_t position = end;
  value.visit(begin / 8, (end + 7) / 8, [&](size_t offset, std::string_view chunk) {
    for (size_t at = run_of(without_bit, chunk); at < chunk.size();
         at += 1 + run_of(without_bit, chunk.substr(at + 1))) {
      const auto found = static_cast<uint8_t>((chunk[at] ^ without_bit) & mask_of(offset + at, begin, end));
      if (found == 0) continue;
      position = 8 * (offset + at) + static_cast<size_t>(std::countl_zero(found));
      return false;
    }
    return true;
  });
  return position;
}

// `words`: the arguments after the bit. Without a last index, the string counts as followed by zeros.
Result<int64_t> position_of(bool bit, const StringValue& value, Args words, Meter& meter) {
  if (words.size() > 3) return rejected(kSyntaxError);
  const bool has_last = words.size() >= 2;
  BitRange range;
  if (!words.empty()) range.first = TRY(checked_integer(words[0]));
  if (words.size() == 3) range.unit_bits = TRY(parse_unit(words[2]));
  if (has_last) range.last = TRY(checked_integer(words[1]));
  const auto [begin, end] = range.bits_of(value);
  if (begin >= end) return -1;
  const size_t at = first_position(bit, value, begin, end);
  if (is_whole_string(value.kind)) meter.spend_unpriced((at - begin) / 64);
  if (at < end) return at;
  return bit || has_last ? -1 : static_cast<int64_t>(end);
}

Result<void> find_bit(Args args, Reading& reading, std::string& out) {
  const int64_t bit = TRY(checked_integer(args[2]));
  if (bit != 0 && bit != 1) return rejected("ERR The bit argument must be 1 or 0.");
  TRY(check_bit_range(args.subspan(3), reading.store, /*is_unit_first=*/true));
  if (const std::optional<StringValue> value = TRY(bitmap_of(reading, args[1]))) {
    put_integer(out, TRY(position_of(bit == 1, *value, args.subspan(3), reading.store.meter)));
  } else {
    put_integer(out, bit == 1 ? -1 : 0);
  }
  return {};
}

Result<void> combine_bits(Args args, Store& store, std::string& out) {
  const auto is = [&](std::string_view operation) { return equals_ignoring_case(args[1], operation); };
  if (!is("and") && !is("or") && !is("xor") && !is("not")) return rejected(kSyntaxError);
  if (is("not") && args.size() > 4) return rejected("ERR BITOP NOT must be called with a single source key.");
  if (store.rules->full_charges) store.meter.reserve(args.size() * kBytesOfMember);
  std::vector<StringValue> sources;
  sources.reserve(args.size());
  WorkLimit work(store);
  Reading reading{store, store.log_time_ms()};
  for (const std::string_view key : args.subspan(3)) {
    sources.push_back(TRY(bitmap_of(reading, key)).value_or(StringValue()));
    TRY(work.spend(sources.back().size / 8));
  }
  const auto [shortest, longest] = std::ranges::minmax(sources, {}, &StringValue::size);

  // The result begins as the neutral element; NOT is XOR with ones. Short sources count as padded with zeros.
  store.meter.borrow(3 * longest.size);  // Includes the stored result, so a result beyond the budget fails at once.
  store.meter.expect(work_of_keeping(longest.size));
  std::string& result = store.meter.make_buffer(longest.size);
  const size_t ones = is("and") || is("not") ? shortest.size : 0;
  for (; result.size() < longest.size; store.meter.check()) {
    const bool is_one = result.size() < ones;
    const size_t count = std::min((is_one ? ones : longest.size) - result.size(), store.tuning->zeroed_bytes);
    result.append(count, is_one ? '\xff' : '\0');
    store.meter.spend_unpriced(work_of_copying(count));
  }
  const BitOperation operation = is("and") ? BitOperation::kAnd : is("or") ? BitOperation::kOr : BitOperation::kXor;
  for (const StringValue& source : sources) {
    source.visit(0, source.size, [&](size_t offset, std::string_view chunk) {
      fold_into(&result[offset], operation, chunk);
      return true;
    });
    store.meter.spend_aside(source.bytes.size() / 8);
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

// The bytes of a string that one command reads and writes.
class BitEditor {
 public:
  explicit BitEditor(const StringValue& value) : value_(value) {}

  bool get(size_t bit) { return (byte_at(bit / 8).now & mask_of(bit)) != 0; }
  void set(size_t bit, bool to) {
    if (get(bit) != to) byte_at(bit / 8).now ^= mask_of(bit);
  }
  // Returns the changes as patches, which also extend the string to at least `size` bytes. They point into this object.
  std::vector<StringPatch> patches(size_t size) {
    std::vector<StringPatch> all;
    changed_.reserve(bytes_.size());
    for (const auto& [offset, byte] : bytes_) {
      if (byte.now == byte.old && (offset + 1 != size || size <= value_.size)) continue;
      changed_ += static_cast<char>(byte.now);
      if (all.empty() || all.back().offset + all.back().bytes.size() != offset) all.push_back({offset});
      all.back().bytes = std::string_view(changed_).substr(changed_.size() - all.back().bytes.size() - 1);
    }
    return all;
  }

 private:
  struct Byte {
    uint8_t old;
    uint8_t now = old;
  };

  Byte& byte_at(size_t offset) {
    if (last_ == bytes_.end() || last_->first != offset) last_ = bytes_.find(offset);
    if (last_ == bytes_.end()) last_ = bytes_.emplace(offset, Byte{value_.byte_at(offset)}).first;
    return last_->second;
  }

  StringValue value_;
  std::map<size_t, Byte> bytes_;
  std::map<size_t, Byte>::iterator last_ = bytes_.end();
  std::string changed_;
};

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
  int64_t load(BitEditor& bytes) const {
    Wide number = 0;
    for (size_t i = 0; i < width; ++i) number = 2 * number + (bytes.get(offset + i) ? 1 : 0);
    return wrapped(number);
  }
  void store(BitEditor& bytes, int64_t number) const {
    for (size_t i = 0; i < width; ++i) bytes.set(offset + i, (number >> (width - 1 - i) & 1) != 0);
  }
};

// `type` is like "i16" or "u4". An `offset` like "#3" counts in fields.
Result<BitField> parse_field(const Store& store, std::string_view type, std::string_view offset) {
  BitField field{.is_signed = type.starts_with('i')};
  if (field.is_signed || type.starts_with('u')) field.width = parse_integer(type.substr(1)).value_or(0);
  if (field.width == 0 || field.width > (field.is_signed ? 64U : 63U))
    return rejected("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.");
  field.offset =
      TRY(offset.starts_with('#') ? parse_offset(store, offset.substr(1), field.width) : parse_offset(store, offset));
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

  // Returns the number for the reply, or nullopt after an overflow with FAIL.
  std::optional<int64_t> apply(BitEditor& bytes) const {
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

  void apply(BitEditor& bytes, Meter& meter, std::string& out) const {
    put_array(out, list.size());
    for (const FieldAccess& access : list) {
      const size_t touched = access.field.width / 8 + 1;
      meter.spend_unpriced(touched * kWorkOfMember);
      meter.reserve(touched * kBytesOfMember);
      meter.check();
      const std::optional<int64_t> reply = access.apply(bytes);
      if (reply)
        put_integer(out, *reply);
      else
        put_null(out);
    }
  }
};

Result<FieldAccesses> parse_accesses(const Store& store, Args args) {
  FieldAccesses accesses;
  FieldAccess access;  // An OVERFLOW option stays in effect for the later accesses.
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
    access.field = TRY(parse_field(store, args[at + 1], args[at + 2]));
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
  const FieldAccesses accesses = TRY(parse_accesses(reading.store, args));
  if (accesses.written_bits > 0) return rejected("ERR BITFIELD_RO only supports the GET subcommand");
  BitEditor bytes(TRY(bitmap_of(reading, args[1])).value_or(StringValue()));
  accesses.apply(bytes, reading.store.meter, out);
  return {};
}

Result<void> access_bit_fields(Args args, Store& store, std::string& out) {
  const FieldAccesses accesses = TRY(parse_accesses(store, args));
  if (accesses.written_bits == 0) {
    Reading reading{store, store.log_time_ms()};
    return read_bit_fields(args, reading, out);
  }
  BitEditor bytes(TRY(bitmap_of(store, args[1])).value_or(StringValue()));
  if (accesses.written_bits > 8 * store.max_string_bytes()) return rejected(kStringTooLong);
  accesses.apply(bytes, store.meter, out);
  const std::vector<StringPatch> patches = bytes.patches((accesses.written_bits + 7) / 8);
  if (patches.empty()) return {};
  store.patch(args[1], patches);
  store.notify(EventClass::kString, "setbit", args[1]);
  return {};
}

acl::KeyNeeds needs_of_bitfield(Args args) {
  const Args options = args.subspan(2);
  return has_word(options, "set") || has_word(options, "incrby") ? acl::kReadsAndWrites : acl::kOnlyReads;
}

// clang-format off
constexpr CommandSpec kRows[] = {
  {"bitcount", -2, kRead, 1, 1, 1, "bitmap", "2.6.0", "Counts the bits that are set", replying<count_bits>},
  {"bitfield", -2, kGrow, 1, 1, 1, "bitmap", "3.2.0", "Reads and changes integers of any width within a value", replying<access_bit_fields>, {.find_needs = needs_of_bitfield}},
  {"bitfield_ro", -2, kReadFast, 1, 1, 1, "bitmap", "6.0.0", "Reads integers of any width within a value", replying<read_bit_fields>},
  {"bitop", -4, kGrow, 2, -1, 1, "bitmap", "2.6.0", "Combines values bit by bit, and stores the result", replying<combine_bits>, {.needs = acl::kStoresInFirstKey}},
  {"bitpos", -3, kRead, 1, 1, 1, "bitmap", "2.8.7", "Finds the first bit that is set, or clear", replying<find_bit>},
  {"getbit", 3, kReadFast, 1, 1, 1, "bitmap", "2.2.0", "Returns one bit", replying<get_bit>},
  {"setbit", 4, kGrow, 1, 1, 1, "bitmap", "2.2.0", "Sets or clears one bit", replying<set_bit>, {.is_cheap = true}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::bitmaps

std::span<const mneme::kv::CommandSpec> mneme::kv::bit_commands() { return bitmaps::kRows; }
