// Measures what commands do, so that a script cannot call expensive ones without end (limits::kMaxScriptWork).
//
// A unit of work is roughly a nanosecond. Work depends only on the commands and on the state, so all replicas end a
// script at the same command.
#pragma once

#include <cstddef>
#include <cstdint>

namespace mneme::kv {

inline constexpr uint64_t kWorkOfVisit = 64;  // of one field
constexpr uint64_t work_of_reading(size_t bytes) { return bytes / 2; }
// For bytes that stay in memory until the unit ends. They count much more, so a script holds at most 64 MiB of them.
constexpr uint64_t work_of_keeping(size_t bytes) { return 8 * (128 + bytes); }
constexpr uint64_t work_of_growing(size_t from, size_t to) { return to > from ? 8 * (to - from) : 0; }

}  // namespace mneme::kv
