// Which access to keys and channels a command needs, as in Redis 7.0. `args` passed check().
//
// A command that is not listed in needs.cc must be allowed to read its keys and, with the flag kWrite, to write them.
#pragma once

#include <cstdint>

#include "core/kv/text.h"

namespace mneme::kv {
struct CommandSpec;
}  // namespace mneme::kv

namespace mneme::acl {

// Bits. Without either, a command shows only a key's existence, type or size, and any matching pattern allows it.
using KeyAccess = uint8_t;
inline constexpr KeyAccess kReading = 1;
inline constexpr KeyAccess kWriting = 2;
inline constexpr KeyAccess kFullAccess = kReading | kWriting;

struct KeyNeeds {
  KeyAccess first;  // for the command's first key
  KeyAccess others;
};

// For kv::CommandTraits::needs.
inline constexpr KeyNeeds kShowsNoValue{0, 0};
inline constexpr KeyNeeds kOnlyReads{kReading, kReading};
inline constexpr KeyNeeds kOnlyWrites{kWriting, kWriting};
inline constexpr KeyNeeds kReadsAndWrites{kFullAccess, kFullAccess};
inline constexpr KeyNeeds kStoresInFirstKey{kWriting, kReading};
inline constexpr KeyNeeds kMergesIntoFirstKey{kFullAccess, kReading};
inline constexpr KeyNeeds kCopiesToSecondKey{kReading, kWriting};
inline constexpr KeyNeeds kMovesToSecondKey{kFullAccess, kWriting};

[[nodiscard]] KeyNeeds key_needs(const kv::CommandSpec& spec, kv::Args args);

// "BY" or "GET", if this is a SORT that computes the names of keys with that option; otherwise empty.
[[nodiscard]] std::string_view sort_lookup(const kv::CommandSpec& spec, kv::Args args);
// Whether the reply has values of keys that the command does not name, as that of RANGE.
[[nodiscard]] bool returns_any_value(const kv::CommandSpec& spec);

// For commands of the group "pubsub": the channels or patterns that they publish or subscribe to.
[[nodiscard]] kv::Args needed_channels(const kv::CommandSpec& spec, kv::Args args);

}  // namespace mneme::acl
