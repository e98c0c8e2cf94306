// Lays out numbers and long lines for people to read.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace mneme::cmd {

// Formats 1234567 as "1,234,567".
std::string grouped(uint64_t number);

// Breaks `text` at spaces into lines of at most 100 columns. Each line after the first begins with `indent` spaces.
std::string wrapped(std::string_view text, size_t indent);

// Returns the first 40 of `lines`, each indented by four spaces and wrapped.
std::string indented(std::string_view lines);

}  // namespace mneme::cmd
