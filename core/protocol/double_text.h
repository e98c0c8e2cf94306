// Floating-point numbers as Valkey 9.1 prints them: with the fewest digits that give the same number when read.
#pragma once

#include <array>
#include <cstddef>

namespace mneme::protocol {

using DoubleBuffer = std::array<char, 32>;

// Returns the number of bytes. Examples: 3, 19.99, 0.000001, 1e-7, 1e+20, -0, -inf, nan.
size_t print_shortest(double number, DoubleBuffer& buffer);

}  // namespace mneme::protocol
