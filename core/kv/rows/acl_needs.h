// Which access to keys and channels a command needs, as in Redis 7.0. `args` passed check().
//
// The command's row has these facts (kv::CommandTraits).
#pragma once

#include <bitset>
#include <cstdint>

#include "core/kv/rows/text.h"
#include "core/store/limits.h"

namespace mneme::kv {
struct CommandSpec;
}  // namespace mneme::kv

namespace mneme::acl {

// A set of the bits below. With neither bit, a command shows only a key's existence, type or size, and any matching
// pattern allows it.
using KeyAccess = uint8_t;
inline constexpr KeyAccess kReading = 1;
inline constexpr KeyAccess kWriting = 2;
inline constexpr KeyAccess kFullAccess = kReading | kWriting;

struct KeyNeeds {
  KeyAccess first;  // The access that the command's first key needs.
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

// One bit for each database.
using Databases = std::bitset<limits::kMaxDatabases>;
inline Databases only_database(uint8_t database) { return Databases().set(database); }
[[nodiscard]] Databases needed_databases(const kv::CommandSpec& spec, kv::Args args, uint8_t selected);

// For kv::CommandTraits::find_databases. A word that names no database needs none, because the command fails then.
[[nodiscard]] Databases named_database(std::string_view word);
inline Databases all_databases(kv::Args /*args*/, uint8_t /*selected*/) { return Databases().set(); }
template <size_t... positions>
Databases database_at(kv::Args args, uint8_t /*selected*/) {
  return (... | named_database(args[positions]));
}

// The channels or patterns that the command publishes or subscribes to.
[[nodiscard]] kv::Args needed_channels(const kv::CommandSpec& spec, kv::Args args);

}  // namespace mneme::acl
