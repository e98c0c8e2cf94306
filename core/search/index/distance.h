// The sums of which distances between vectors consist, on the widest vector instructions of the processor. Their last
// bits depend on that width, unless all partial sums are exact.
#pragma once

#include <cstddef>

namespace mneme::search {

// Of two arrays of so many floats or doubles, which need no alignment.
using VectorSum = double (*)(const void* a, const void* b, size_t dimensions);

[[nodiscard]] VectorSum sum_of_products(bool has_doubles);
[[nodiscard]] VectorSum sum_of_squared_differences(bool has_doubles);

}  // namespace mneme::search
