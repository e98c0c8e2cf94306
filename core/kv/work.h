// The prices that the meter (meter.h) gets: work in about nanoseconds, and memory in bytes.
//
// They depend only on the commands and on the state, so all replicas stop a unit at the same place. They decide what a
// log entry does, so a change needs a new cluster version.
#pragma once

#include <algorithm>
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
inline constexpr uint64_t kWorkOfListing = 20'000;    // before its first key
inline constexpr uint64_t kWorkOfStep = 256;          // that is committed or undone
inline constexpr uint64_t kWorkOfComputedKey = 1536;  // whose name is built and looked up
inline constexpr uint64_t kWorkOfDrawnRank = 1024;    // that is drawn among the unused ones
inline constexpr uint64_t kWorkOfGap = 8192;          // that an attempt meets outside a lane
inline constexpr uint64_t kWorkOfJsonMember = 16;     // that a scan passes, beside 1 for each byte
inline constexpr uint64_t kWorkOfJsonRun = 8;         // that a walk through a directory passes
inline constexpr uint64_t kWorkOfParsedByte = 8;      // of JSON
inline constexpr uint64_t kWorkOfPathByte = 32;
// Beyond so many items, each access misses the CPU's caches.
inline constexpr size_t kCachedItems = 32'768;
constexpr uint64_t work_of_merging(size_t items) { return items * (items > kCachedItems ? 160 : 40); }  // in a sort
constexpr uint64_t work_of_ranking(size_t members) {
  return members > kCachedItems ? 1024 : 0;
}  // one, in a sorted set
constexpr uint64_t work_of_copying(size_t bytes) { return bytes / 3; }
// A small image is in the CPU's caches, and the heap keeps its pages.
constexpr uint64_t work_of_starting_script(size_t image_bytes) {
  return image_bytes / (image_bytes < 2 << 20 ? 16 : 2);
}
constexpr uint64_t work_of_loading(size_t bytes, size_t fields) { return bytes + 384 * fields; }
// For Meter::charge(), cached or not. A replica that must load the bytes then works for about twice the budget.
constexpr uint64_t work_of_passing_again(size_t bytes) { return work_of_loading(bytes, 0) / 2; }
constexpr uint64_t work_of_command(size_t arguments) { return 256 + 64 * arguments; }
constexpr uint64_t work_of_listing_key(size_t bytes) { return 160 + bytes / 2; }

// The work that a unit may do for each byte that it holds; see Meter::Budget.
inline constexpr uint64_t kWorkForHeldByte = 32;

// Of a budget, for long values. A unit loads them faster than flushes and merges give their memory back.
constexpr uint64_t max_kept_bytes(uint64_t budget) { return budget - std::min<uint64_t>(budget / 4, 64 << 20); }

// A value of up to this size is in memory wherever its key is.
inline constexpr uint64_t kShortBytes = 4096;
// A written key or field exists twice until it is flushed: where commands find it, and in a run.
constexpr int64_t bytes_of_writing(size_t bytes) { return 64 + 2 * static_cast<int64_t>(bytes); }
inline constexpr int64_t kBytesOfPlace = 24;  // of a new field in its collection
inline constexpr int64_t kBytesOfStep = 64;   // by which the change of a field can be undone
// The inner pages above so many bytes of fields.
constexpr uint64_t bytes_of_inner_pages(uint64_t bytes) { return bytes / 20; }
constexpr uint64_t bytes_of_replying(size_t bytes) { return 3 * bytes; }  // as a string takes while it grows
inline constexpr uint64_t kBytesOfMember = 80;                            // in a temporary list and hash table

}  // namespace mneme::kv
