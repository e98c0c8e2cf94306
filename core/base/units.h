// Units of bytes: for sizes in general, and those in which disks and streams work.
#pragma once

#include <cstddef>

namespace mneme::limits {

inline constexpr size_t kKiB = 1024;
inline constexpr size_t kMiB = 1024 * kKiB;

inline constexpr size_t kSectorBytes = 512;           // the unit that a disk writes completely or not at all
inline constexpr size_t kReadChunkBytes = 64 * kKiB;  // read from a stream in one call

}  // namespace mneme::limits
