// The sums from which distances between vectors are computed, using the widest SIMD instructions of the processor. The
// last bits of a result depend on that width, unless all partial sums are exact.
#pragma once

#include <cstddef>

namespace mneme::search {

// Sums over two arrays of `dimensions` floats or doubles, which need no alignment.
using VectorSum = double (*)(const void* a, const void* b, size_t dimensions);

[[nodiscard]] VectorSum sum_of_products(bool has_doubles);
[[nodiscard]] VectorSum sum_of_squared_differences(bool has_doubles);

}  // namespace mneme::search
