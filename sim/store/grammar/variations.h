// Names the commands whose replies may differ between two stores that have the same keys, and how far they may differ.
#pragma once

#include <cstdint>
#include <string_view>

namespace mneme::sim::grammar {

struct Variation {
  enum class Kind : uint8_t {
    kNone,
    kOrder,         // The elements may come in any order.
    kOrderOfPairs,  // The same for fields, each with its value.
    kOrderInHits,   // The same for the fields of each hit of a search.
    kTies,          // SORT with BY leaves some members of a set in the order of that set.
    kSample,        // The reply has some elements of the reply to `whole`.
    kTakenSample,   // Like kSample, and the command removes these members from its set.
    kCursor,        // The reply is a cursor and a page.
    kNewId,         // The reply is the id that the clock has given to the argument `*`.
    kSeconds,       // Integers that are not negative may be times in this unit.
    kMilliseconds,  // The same in milliseconds.
    kContent,       // Only errors and nulls are the same, because the content depends on the node or its files.
    kAll,           // The client's node completes the reply, so not even errors are the same.
  };

  Kind kind = Kind::kNone;
  std::string_view whole = {};  // A command, in which KEY stands for the first argument.
};

// Takes the name of a row.
[[nodiscard]] Variation variation_of(std::string_view name);

}  // namespace mneme::sim::grammar
