// Finds the keys that meet a condition. All functions with a Pace may suspend.
#pragma once

#include "core/search/query/query.h"

namespace mneme::search {

// `within` must have only ids of a view. Besides the result, the function holds at most two sets of that size for each
// level of the condition.
[[nodiscard]] Ids matches_of(const Condition& condition, const Index& index, const Ids& within, storage::Pace& pace);

// The ids among `within` that have a term matching the pattern in one of the attributes.
[[nodiscard]] Ids with_term(const TermPattern& pattern, std::span<const size_t> attributes, const Index& index,
                            const Ids& within, storage::Pace& pace);

[[nodiscard]] std::vector<size_t> text_attributes_of(const kv::indexes::Schema& schema);

// True if the key has the words in a row. As in Redis, all its `text_attributes` count as one text, and one word of the
// key may match several equal words that are adjacent in the phrase.
[[nodiscard]] bool has_in_a_row(Id id, std::span<const TermPattern> words, std::span<const size_t> text_attributes,
                                const Index& index, storage::Pace& pace);

}  // namespace mneme::search
