// The amounts that the meter (meter.h) is charged: work in about nanoseconds, and memory in bytes.
//
// They depend only on the commands and on the state, so all replicas stop a unit at the same place. They decide what a
// log entry does, so a change needs a new cluster version.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace mneme::kv {

inline constexpr uint64_t kWorkOfVisit = 64;  // Visiting one field.
constexpr uint64_t work_of_reading(size_t bytes) { return bytes / 2; }
// For bytes that stay in memory until the unit ends. They count much more, so a script holds at most 64 MiB of them.
constexpr uint64_t work_of_keeping(size_t bytes) { return 8 * (128 + bytes); }
constexpr uint64_t work_of_growing(size_t from, size_t to) { return to > from ? 8 * (to - from) : 0; }

// For Meter::spend_unpriced() and spend_aside().
inline constexpr uint64_t kWorkOfPackedField = 8;     // Passing one field in a walk through a packed collection.
inline constexpr uint64_t kWorkOfRepackedField = 24;  // Passing one field in a write of a packed collection.
inline constexpr uint64_t kWorkOfLuaUnit = 5;         // core/script/vm/costs.h
inline constexpr uint64_t kWorkOfMember = 256;  // Putting a member into a temporary hash table, or parsing its number.
inline constexpr uint64_t kWorkOfListing = 20'000;    // Starting a listing, before its first key.
inline constexpr uint64_t kWorkOfStep = 256;          // Committing or undoing one step of the journal.
inline constexpr uint64_t kWorkOfComputedKey = 1536;  // Building the name of a key, and looking it up.
inline constexpr uint64_t kWorkOfDrawnRank = 1024;    // Drawing a random rank among the unused ones.
inline constexpr uint64_t kWorkOfGap = 8192;          // Meeting a gap in an attempt outside a lane.
inline constexpr uint64_t kWorkOfJsonMember = 16;     // Passing one member in a scan, beside 1 for each byte.
inline constexpr uint64_t kWorkOfJsonRun = 8;         // Passing one run in a walk through a directory.
inline constexpr uint64_t kWorkOfParsedByte = 8;      // Parsing one byte of JSON.
inline constexpr uint64_t kWorkOfPathByte = 32;
// Beyond so many items, each access misses the CPU's caches.
inline constexpr size_t kCachedItems = 32'768;
// Merging the items in a sort.
constexpr uint64_t work_of_merging(size_t items) { return items * (items > kCachedItems ? 160 : 40); }
// Ranking one member in a sorted set of this size.
constexpr uint64_t work_of_ranking(size_t members) { return members > kCachedItems ? 1024 : 0; }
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

// The share of a budget that long values may take. A unit loads them faster than flushes and merges give their memory
// back.
constexpr uint64_t max_kept_bytes(uint64_t budget) { return budget - std::min<uint64_t>(budget / 4, 64 << 20); }

// A value of up to this size is in memory wherever its key is.
inline constexpr uint64_t kShortBytes = 4096;
// A written key or field exists twice until it is flushed: where commands find it, and in a run.
constexpr int64_t bytes_of_writing(size_t bytes) { return 64 + 2 * static_cast<int64_t>(bytes); }
inline constexpr int64_t kBytesOfPlace = 24;  // The place of a new field in its collection.
inline constexpr int64_t kBytesOfStep = 64;   // The journal's step that can undo the change of a field.
// The inner pages above so many bytes of fields.
constexpr uint64_t bytes_of_inner_pages(uint64_t bytes) { return bytes / 20; }
// A growing string may take three times its size.
constexpr uint64_t bytes_of_replying(size_t bytes) { return 3 * bytes; }
inline constexpr uint64_t kBytesOfMember = 80;  // One member in a temporary list and hash table.

}  // namespace mneme::kv
