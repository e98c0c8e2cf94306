// Teaches CLI11 the values of values.h: whole numbers, durations, sizes and choices.
#pragma once

#include <CLI/CLI.hpp>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/input/values.h"

namespace mneme::cmd {

// For CLI::Option::check(): accepts only these values, and suggests the nearest.
CLI::Validator one_of(std::vector<std::string_view> values);
// For CLI::Option::transform(): lets an option that counts milliseconds also take durations, such as "2s".
CLI::Validator as_milliseconds();
// For CLI::Option::transform(): checks and normalises the value with parse_host().
CLI::Validator as_host();

// Adds an option that takes a size, such as "512mb", and stores it in `bytes`.
CLI::Option* add_size(CLI::App& app, const std::string& name, uint64_t& bytes, const SizeRule& rule,
                      const std::string& help);

// Makes all whole numbers of `app` and its sub-commands decimal. CLI11 alone reads 010 as 8, and reads -1 and every
// number that overflows as the largest unsigned number. Call this after all options are added.
void read_numbers_as_decimal(CLI::App& app);

// Throws CLI11's error if an environment variable has a wrong value for an option of `command` or its parents that the
// command line has not set. From version 2.4 on, CLI11 alone ignores such a variable. To be called after CLI11 has read
// the variables, and before a file sets options.
void refuse_wrong_variables(CLI::App& command);

}  // namespace mneme::cmd
