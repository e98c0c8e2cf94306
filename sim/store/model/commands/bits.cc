// The model of the bit commands. It works on strings of the digits 0 and 1.
#include <algorithm>
#include <bitset>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

using Int128 = __int128;

// Returns the bits of the string at `at`, padded with zeros to whole bytes that have at least `least` bits.
std::string digits_of(Call& c, size_t at, size_t least = 0) {
  std::string digits;
  for (const char byte : c.text(at)) digits += std::bitset<8>(static_cast<uint8_t>(byte)).to_string();
  while (digits.size() < least) digits += "00000000";
  return digits;
}

std::string from_digits(const std::string& digits) {
  std::string bytes;
  for (size_t i = 0; i < digits.size(); i += 8) bytes += static_cast<char>(std::bitset<8>(digits, i, 8).to_ulong());
  return bytes;
}

void notify_of_bits(Call& c, const std::string& before) {
  if (c.text(1) != before) c.notify(1, "setbit");
}

Expected access_bit(Call& c) {
  const std::string before = c.text(1);
  std::string digits = digits_of(c, 1, c.number(2) + 1);
  const bool old = digits[c.number(2)] == '1';
  if (c[0] == "SETBIT") c.open<std::string>(1) = from_digits(digits.replace(c.number(2), 1, c[3]));
  notify_of_bits(c, before);
  return old;
}

// The digits that the optional indexes from `at` on select.
std::pair<size_t, size_t> selected_digits(const Call& c, size_t at, const std::string& digits) {
  const int64_t unit = c.has("BIT") ? 1 : 8;
  const auto [begin, end] = part_of_string(std::ssize(digits) / unit, c.size() > at ? c.number(at) : 0,
                                           c.size() > at + 1 ? c.number(at + 1) : -1);
  return {begin * unit, end * unit};
}

Expected count_ones(Call& c) {
  const std::string digits = digits_of(c, 1);
  if (c.size() > 2 && c.number(3) < c.number(2) && c.number(2) < 0) return 0;
  const auto [begin, end] = selected_digits(c, 2, digits);
  return std::ranges::count(digits.substr(begin, end - begin), '1');
}

Expected first_digit(Call& c) {
  if (c.stored(1) == nullptr) return -c.number(2);
  const std::string digits = digits_of(c, 1);
  const auto [begin, end] = selected_digits(c, 3, digits);
  const size_t found = (digits.substr(0, end) + (c.size() < 5 ? "0" : "")).find(c[2], begin);
  return begin == end || found == std::string::npos ? -1 : Expected(found);
}

Expected combine_digits(Call& c) {
  std::vector<size_t> ones;  // for each position, in all sources
  for (size_t at = 3; at < c.size(); ++at) {
    const std::string digits = digits_of(c, at, ones.size());
    ones.resize(digits.size());
    for (size_t i = 0; i < digits.size(); ++i) ones[i] += digits[i] - '0';
  }
  std::string result;
  for (const size_t n : ones)
    result += (c[1] == "AND"   ? n == c.size() - 3
               : c[1] == "OR"  ? n > 0
               : c[1] == "XOR" ? n % 2 == 1
                               : n == 0)
                  ? '1'
                  : '0';
  c.store_result(2, from_digits(result), "set");
  return result.size() / 8;
}

// `at` is the position of GET, SET or INCRBY.
Expected access_field(Call& c, size_t at, std::string_view overflow) {
  const bool is_signed = c[at + 1][0] == 'i';
  const size_t width = std::stoul(c[at + 1].substr(1));
  const size_t offset = c[at + 2][0] == '#' ? width * std::stoul(c[at + 2].substr(1)) : c.number(at + 2);
  const Int128 values = Int128{1} << width, least = is_signed ? -values / 2 : 0, max_value = least + values - 1;
  std::string digits = digits_of(c, 1, offset + width);
  auto field = [&] {
    const Int128 number = std::bitset<64>(digits, offset, width).to_ullong();
    return static_cast<int64_t>(number > max_value ? number - values : number);
  };
  const int64_t old = field();
  if (c[at] == "GET") return old;

  Int128 wanted = Int128{c.number(at + 3)} + (c[at] == "INCRBY" ? old : 0);
  if (c[at] == "SET" && !is_signed) wanted = static_cast<uint64_t>(wanted);
  if (overflow == "SAT") wanted = std::clamp(wanted, least, max_value);
  const bool fails = overflow == "FAIL" && (wanted < least || wanted > max_value);
  if (!fails) digits.replace(offset, width, std::bitset<64>(static_cast<uint64_t>(wanted)).to_string(), 64 - width);
  c.open<std::string>(1) = from_digits(digits);
  return fails ? Expected() : c[at] == "SET" ? old : field();
}

Expected access_fields(Call& c) {
  const std::string before = c.text(1);
  Array replies;
  std::string_view overflow = "WRAP";
  for (size_t at = 2; at < c.size(); ++at) {
    if (c[at] == "OVERFLOW") overflow = c[at + 1];
    if (c[at] == "GET" || c[at] == "SET" || c[at] == "INCRBY") replies.push_back(access_field(c, at, overflow));
  }
  notify_of_bits(c, before);
  return replies;
}

}  // namespace

Rows bit_rows() {
  static constexpr Row kRows[] = {
      {kReads, 2, "GETRANGE <key> 0 -1", get_part},
      {kReads, 2, "GETBIT <key> <bit>", access_bit},
      {kReads, 4, "BITCOUNT <key> (|<index> <index> [BYTE]|<bit index> <bit index> BIT)", count_ones},
      {kReads, 6, "BITPOS <key> <0..1> ([<index>]|<index> <index> [BYTE]|<bit index> <bit index> BIT)", first_digit},
      {kReads, 1, "BITFIELD_RO <key> {GET <bit field>}", access_fields},
      {kWrites, 4, "SETBIT <key> <bit> <0..1>", access_bit},
      {kWrites, 4, "BITOP (AND|OR|XOR) <key> {<key>}|BITOP NOT <key> <key>", combine_digits},
      {kWrites, 7,
       "BITFIELD <key> {[OVERFLOW (WRAP|SAT|FAIL)] (GET <bit field>|SET <bit field> <-9..9>|INCRBY <bit field> "
       "<integer>)}",
       access_fields},
  };
  return kRows;
}

}  // namespace mneme::sim::types
