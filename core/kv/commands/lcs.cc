// LCS, the longest common subsequence of two strings. Time and memory grow with the product of their lengths.
#include <algorithm>

#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv::subsequences {

using namespace protocol;

namespace {

// A part of the subsequence that is contiguous in both strings.
struct Match {
  size_t in_a = 0;
  size_t in_b = 0;
  size_t length = 0;
};

// Returns the last match first. Of several longest subsequences it finds the one that Redis does.
std::vector<Match> find_matches(std::string_view a, std::string_view b) {
  static_assert(limits::kMaxLcsCells <= UINT32_MAX, "the shorter length must fit into a cell");
  std::vector<uint16_t> cells((a.size() + 1) * (b.size() + 1));
  // The length of the result for the first i bytes of a and the first j of b.
  const auto best = [&](size_t i, size_t j) -> uint16_t& { return cells[i * (b.size() + 1) + j]; };
  for (size_t i = 0; i < a.size(); ++i) {
    // Two passes, because the compiler can use vector instructions for the first.
    for (size_t j = 0; j < b.size(); ++j)
      best(i + 1, j + 1) = std::max<uint16_t>(best(i, j) + (a[i] == b[j] ? 1 : 0), best(i, j + 1));
    for (uint16_t left = 0; uint16_t& cell : std::span(&best(i + 1, 0), b.size() + 1))
      cell = left = std::max(left, cell);
  }

  std::vector<Match> matches;
  for (size_t i = a.size(), j = b.size(); i > 0 && j > 0;) {
    size_t length = 0;
    while (length < std::min(i, j) && a[i - 1 - length] == b[j - 1 - length]) ++length;
    if (length > 0) {
      i -= length;
      j -= length;
      matches.push_back({i, j, length});
    } else if (best(i - 1, j) > best(i, j - 1)) {
      --i;
    } else {
      --j;
    }
  }
  return matches;
}

struct LcsOptions {
  bool only_length = false;
  bool indexes = false;
  bool match_lengths = false;
  size_t min_match_length = 0;
};

Result<LcsOptions> parse_lcs_options(Args args) {
  LcsOptions options;
  for (size_t at = 3; at < args.size(); ++at) {
    if (has_option(args, at, "len")) {
      options.only_length = true;
    } else if (has_option(args, at, "idx")) {
      options.indexes = true;
    } else if (has_option(args, at, "withmatchlen")) {
      options.match_lengths = true;
    } else if (has_option(args, at, "minmatchlen", 1)) {
      options.min_match_length = std::max<int64_t>(TRY(checked_integer(args[++at])), 0);
    } else {
      return rejected(kSyntaxError);
    }
  }
  if (options.only_length && options.indexes)
    return rejected("ERR If you want both the length and indexes, please just use IDX.");
  return options;
}

void put_matches(std::string& out, std::vector<Match> matches, const LcsOptions& options) {
  std::erase_if(matches, [&](const Match& match) { return match.length < options.min_match_length; });
  put_array(out, matches.size());
  for (const Match& match : matches) {
    put_array(out, options.match_lengths ? 3 : 2);
    for (const size_t first : {match.in_a, match.in_b}) {
      put_array(out, 2);
      put_number(out, first);
      put_number(out, first + match.length - 1);
    }
    if (options.match_lengths) put_number(out, match.length);
  }
}

Result<void> common_subsequence(Args args, Reading& reading, std::string& out) {
  const Value a = reading.find(args[1]).value_or(Value());
  const Value b = reading.find(args[2]).value_or(Value());
  if (!is_string(a.kind) || !is_string(b.kind)) return rejected("ERR The specified keys must contain string values");
  const LcsOptions options = TRY(parse_lcs_options(args));
  const size_t cells = (a.bytes.size() + 1) * (b.bytes.size() + 1);
  if (cells > limits::kMaxLcsCells)
    return rejected("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  reading.store.meter.spend(3 * cells, 2 * cells);
  if (reading.store.rules->full_charges) reading.store.meter.borrow(cells * sizeof(uint16_t));
  reading.store.meter.check();
  std::vector<Match> matches = find_matches(a.bytes, b.bytes);
  std::string common;
  for (const Match& match : matches) common.insert(0, a.bytes.substr(match.in_a, match.length));
  if (options.indexes) {
    put_map(out, 2);
    put_bulk(out, "matches");
    put_matches(out, std::move(matches), options);
    put_bulk(out, "len");
  }
  if (options.indexes || options.only_length)
    put_number(out, common.size());
  else
    put_bulk(out, common);
  return {};
}

// clang-format off
constexpr CommandSpec kRows[] = {
  {"lcs", -3, kRead, 1, 2, 1, "string", "7.0.0", "Finds the longest common subsequence of two values", replying<common_subsequence>},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::subsequences

std::span<const mneme::kv::CommandSpec> mneme::kv::lcs_commands() { return subsequences::kRows; }
