// The prices that the meter (meter.h) gets: work in about nanoseconds, and memory in bytes.
//
// They depend only on the commands and on the state, so all replicas stop a unit at the same place. They decide what a
// log entry does, so a change needs a new cluster version.
#pragma once

#include <cstddef>
#include <cstdint>

namespace mneme::kv {

inline constexpr uint64_t kWorkOfVisit = 64;  // of one field
constexpr uint64_t work_of_reading(size_t bytes) { return bytes / 2; }
// For bytes that stay in memory until the unit ends. They count much more, so a script holds at most 64 MiB of them.
constexpr uint64_t work_of_keeping(size_t bytes) { return 8 * (128 + bytes); }
constexpr uint64_t work_of_growing(size_t from, size_t to) { return to > from ? 8 * (to - from) : 0; }

// For Meter::spend_unpriced() and spend_aside().
inline constexpr uint64_t kWorkOfPackedField = 8;     // that a walk through a packed collection passes
inline constexpr uint64_t kWorkOfRepackedField = 24;  // that a write of such a collection passes
inline constexpr uint64_t kWorkOfLuaUnit = 5;         // core/script/vm/costs.h
inline constexpr uint64_t kWorkOfMember = 256;        // in a temporary hash table, or whose number is parsed
inline constexpr uint64_t kWorkOfComparison = 24;     // in a sort
inline constexpr uint64_t kWorkOfListing = 20'000;    // before its first key
inline constexpr uint64_t kWorkOfStep = 256;          // that is committed or undone
constexpr uint64_t work_of_command(size_t arguments) { return 256 + 64 * arguments; }
constexpr uint64_t work_of_listing_key(size_t bytes) { return 160 + bytes / 2; }

// A value of up to this size is in memory wherever its key is.
inline constexpr uint64_t kShortBytes = 4096;
// A written key or field exists twice until it is flushed: where commands find it, and in a run. The rest is for undo.
constexpr int64_t bytes_of_writing(size_t bytes) { return 64 + 2 * static_cast<int64_t>(bytes); }
inline constexpr uint64_t kBytesOfMember = 80;  // in a temporary list and hash table

}  // namespace mneme::kv
