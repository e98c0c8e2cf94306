// Combines the replies to the parts of a command into one reply; scatter.h says which commands have parts.
//
// Each function takes canonical replies (core/protocol/reply.h), none of which is an error, and appends one reply to
// `out`. The caller bounds the length of `out`. kCorrupt: a reply is cut off or has an unexpected type; `out`
// then ends with part of a reply.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "core/base/error.h"

namespace mneme::node {

using Replies = std::span<const std::string_view>;

// Replies: integers. Result: their sum.
Result<void> gather_sum(Replies replies, std::string& out);
// Replies: +OK. Result: +OK.
Result<void> gather_oks(Replies replies, std::string& out);
// Replies: arrays of 0 and 1, of one length. Result: such an array, with 1 where any of them has it.
Result<void> gather_all_have(Replies replies, std::string& out);
// Replies: bulk strings and nulls. Result: one of the strings, chosen by `pick`; null if there is none.
Result<void> gather_pick(Replies replies, uint64_t pick, std::string& out);
// Replies: arrays of bulk strings and nulls. Result: one array of all elements.
Result<void> gather_concatenated(Replies replies, std::string& out);
// Likewise, but element i of the result is the next unused element of replies[part_of_element[i]].
Result<void> gather_in_order(Replies replies, std::span<const uint32_t> part_of_element, std::string& out);
// Replies: arrays of pairs, sorted by their first strings. Result: the first `limit` pairs of all, sorted likewise.
Result<void> gather_by_key(Replies replies, uint64_t limit, std::string& out);

}  // namespace mneme::node
