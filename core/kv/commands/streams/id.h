// The id of a stream's entry, and the ways in which commands write ids and intervals.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/kv/rows/text.h"

namespace mneme::kv::streams {

struct EntryId {
  uint64_t ms = 0;
  uint64_t sequence = 0;

  auto operator<=>(const EntryId&) const = default;
  // Both return nullopt at the end of the range of ids.
  std::optional<EntryId> next() const;
  std::optional<EntryId> previous() const;
};

inline constexpr EntryId kMinId;  // No entry has this id.
inline constexpr EntryId kMaxId{UINT64_MAX, UINT64_MAX};

// Includes both ends; empty if first > last.
struct Interval {
  EntryId first = kMinId;
  EntryId last = kMaxId;
};

[[nodiscard]] Interval ids_after(EntryId id);

// The errors of the parsers are replies (core/kv/commands/replying.h).
// Parses "5-3", or "5" for 5-`default_sequence`.
[[nodiscard]] Result<EntryId> parse_id(std::string_view text, uint64_t default_sequence = 0);
[[nodiscard]] Result<std::vector<EntryId>> parse_ids(Args words);
// Also accepts "-" and "+" for kMinId and kMaxId.
[[nodiscard]] Result<EntryId> parse_bound(std::string_view text, uint64_t default_sequence = 0);
// Each end is a bound, or "(" and an id that is excluded.
[[nodiscard]] Result<Interval> parse_interval(std::string_view first, std::string_view last);

// Appends the id as a bulk string.
void put_id(std::string& out, EntryId id);
inline constexpr size_t kMaxIdReplyBytes = 48;

}  // namespace mneme::kv::streams
