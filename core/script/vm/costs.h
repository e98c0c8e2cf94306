// The bounds of a script, and the prices of its work. One unit is one Lua instruction, or a few nanoseconds.
//
// These numbers decide whether a script in the log has an effect, so they are part of the replicated state machine: a
// change needs a new cluster version.
#pragma once

#include <cstdint>

#include "core/store/limits.h"

namespace mneme::script {

inline constexpr size_t kHeapBytes = 64 * limits::kMiB;
inline constexpr size_t kMaxCompiledBytes = 8 * limits::kMiB;
inline constexpr size_t kMaxResultBytes = 32 * limits::kMiB;  // the reply of a script
inline constexpr int kMaxNesting = 1000;  // The max depth of JSON, of MessagePack, and of backtracking in a pattern.

namespace cost {

inline constexpr uint64_t kLookup = 2;  // in a table
inline constexpr uint64_t kCall = 6;
inline constexpr uint64_t kAllocation = 10;
inline constexpr uint64_t kValue = 10;       // encoded or decoded
inline constexpr uint64_t kNumberText = 60;  // printing a fraction
inline constexpr uint64_t kError = 100;
inline constexpr uint64_t kCommand = 150;
// Each byte of a command's arguments. High, because the store may keep the byte.
inline constexpr uint64_t kArgumentByte = 2;
inline constexpr uint64_t kDigest = 200;
inline constexpr uint64_t kTranscendental = 1000;

constexpr uint64_t of_copying(uint64_t bytes) { return bytes / 32; }
constexpr uint64_t of_scanning(uint64_t bytes) { return 1 + bytes / 2; }  // byte by byte
constexpr uint64_t of_moving(uint64_t values) { return values / 2; }
constexpr uint64_t of_collecting(uint64_t live_bytes, uint64_t heap_bytes) { return live_bytes / 8 + heap_bytes / 256; }

}  // namespace cost
}  // namespace mneme::script
