// How a list is stored: as a collection whose values are the elements, and whose names are ascending positions.
//
// A position is a number in eight big-endian bytes. The first element gets the middle of all numbers, and a push goes
// kPositionGap beyond the end, which allows 2^55 pushes in one direction. LINSERT takes a position between two others.
#pragma once

#include <cstdint>

namespace mneme::kv {

inline constexpr uint64_t kMiddlePosition = uint64_t{1} << 63;
inline constexpr uint64_t kPositionGap = 256;

}  // namespace mneme::kv
