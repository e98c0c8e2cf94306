// Which access to keys and channels a command needs, as in Redis 7.0. `args` passed check().
//
// The command's row has these facts (kv::CommandTraits).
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

// The channels or patterns that the command publishes or subscribes to.
[[nodiscard]] kv::Args needed_channels(const kv::CommandSpec& spec, kv::Args args);

}  // namespace mneme::acl
