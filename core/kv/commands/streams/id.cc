#include "core/kv/commands/streams/id.h"

#include <algorithm>
#include <charconv>

#include "core/base/text.h"
#include "core/kv/commands/replying.h"

namespace mneme::kv::streams {

namespace {

constexpr std::string_view kInvalidId = "ERR Invalid stream ID specified as stream command argument";
constexpr size_t kMaxIdBytes = 127;  // Redis's limit.

// Unlike other integers, the parts of an id may begin with blanks, a plus sign and zeros.
Result<uint64_t> parse_part(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t\n\v\f\r"), text.size()));
  if (text.starts_with('+')) text.remove_prefix(1);
  if (const auto number = whole_number<uint64_t>(text)) return *number;
  return rejected(kInvalidId);
}

}  // namespace

std::optional<EntryId> EntryId::next() const {
  if (*this == kMaxId) return std::nullopt;
  return sequence == UINT64_MAX ? EntryId{ms + 1, 0} : EntryId{ms, sequence + 1};
}

std::optional<EntryId> EntryId::previous() const {
  if (*this == kMinId) return std::nullopt;
  return sequence == 0 ? EntryId{ms - 1, UINT64_MAX} : EntryId{ms, sequence - 1};
}

Interval ids_after(EntryId id) { return id == kMaxId ? Interval{kMaxId, kMinId} : Interval{*id.next(), kMaxId}; }

Result<EntryId> parse_id(std::string_view text, uint64_t default_sequence) {
  if (text.size() > kMaxIdBytes) return rejected(kInvalidId);
  const size_t dash = text.find('-');
  EntryId id{TRY(parse_part(text.substr(0, dash))), default_sequence};
  if (dash != std::string_view::npos) id.sequence = TRY(parse_part(text.substr(dash + 1)));
  return id;
}

Result<std::vector<EntryId>> parse_ids(Args words) {
  std::vector<EntryId> ids;
  ids.reserve(words.size());
  for (const std::string_view word : words) ids.push_back(TRY(parse_id(word)));
  return ids;
}

Result<EntryId> parse_bound(std::string_view text, uint64_t default_sequence) {
  if (text == "-") return kMinId;
  if (text == "+") return kMaxId;
  return parse_id(text, default_sequence);
}

Result<Interval> parse_interval(std::string_view first, std::string_view last) {
  const std::optional<EntryId> from =
      first.starts_with('(') ? TRY(parse_id(first.substr(1))).next() : TRY(parse_bound(first));
  if (!from) return rejected("ERR invalid start ID for the interval");
  const std::optional<EntryId> to =
      last.starts_with('(') ? TRY(parse_id(last.substr(1), UINT64_MAX)).previous() : TRY(parse_bound(last, UINT64_MAX));
  if (!to) return rejected("ERR invalid end ID for the interval");
  return Interval{*from, *to};
}

void put_id(std::string& out, EntryId id) {
  constexpr size_t kDigits = 20;
  char text[2 * kDigits + 1];
  char* end = std::to_chars(text, text + kDigits, id.ms).ptr;
  *end++ = '-';
  end = std::to_chars(end, end + kDigits, id.sequence).ptr;
  protocol::put_bulk(out, {text, end});
}

}  // namespace mneme::kv::streams
