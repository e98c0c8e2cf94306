// Includes Catch2 and replaces Mneme's CHECK by Catch2's. Include it last, so that Mneme's headers use their own CHECK.
#pragma once

#include "core/base/check.h"
#undef CHECK

// Version 2 of Debian 12, or version 3 with the matchers' names of version 2.
#if __has_include(<catch2/catch.hpp>)
#include <catch2/catch.hpp>
#else
#include <catch2/catch_template_test_macros.hpp>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace Catch {
inline auto Contains(const std::string& text) { return Matchers::ContainsSubstring(text); }
using Matchers::StartsWith;
}  // namespace Catch
#endif
