#include "cmd/common/flags.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>

#include "cmd/common/word_match.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr const char* kTakesUnits = "takes units";  // the name of a validator that converts units

bool takes_units(CLI::Option& option) {
  try {
    return option.get_validator(std::string(kTakesUnits)) != nullptr;
  } catch (const CLI::OptionNotFound&) {
    return false;
  }
}

// Removes blanks and leading zeros. Returns an error message, or an empty string if the number is valid or CLI11
// reports the error well itself.
std::string make_decimal(std::string& text, bool is_unsigned) {
  text = without_leading_zeros(text);
  const std::string_view digits = std::string_view(text).substr(text.starts_with('-') || text.starts_with('+') ? 1 : 0);
  if (digits.empty() || !is_digit(digits.front())) return "";
  if (is_unsigned && text.starts_with('-')) return fmt::format("{} is negative", text);
  const bool is_hexadecimal = digits.starts_with("0x") || digits.starts_with("0X");
  const std::string_view body = digits.substr(is_hexadecimal ? 2 : 0);
  if (!std::ranges::all_of(body, [&](char c) { return is_hexadecimal ? hex_value(c) >= 0 : is_digit(c); }))
    return fmt::format("'{}' is not a whole number; write only digits", text);
  const auto number = whole_number<uint64_t>(body, is_hexadecimal ? 16 : 10);
  if (!number || (!is_unsigned && *number > INT64_MAX)) return fmt::format("{} is too large", text);
  return "";
}

}  // namespace

CLI::Validator one_of(std::vector<std::string_view> values) {
  const std::string all = fmt::format("{}", fmt::join(values, ", "));
  const std::string description = fmt::format("{{{}}}", fmt::join(values, ","));
  return CLI::Validator(
      [all, values = std::move(values)](const std::string& text) {
        if (std::ranges::find(values, text) != values.end()) return std::string();
        return fmt::format("'{}' is not one of {}{}", text, all, nearest_of(text, values));
      },
      description);
}

CLI::Validator as_milliseconds() {
  return CLI::Validator(
      [](std::string& text) {
        if (make_decimal(text, false).empty() && (text.empty() || is_bare_number(text))) return std::string();
        const auto duration = parse_duration(text);
        if (!duration) return duration.error().message;
        if (*duration > 0 && *duration < 1'000'000) return fmt::format("{} is less than a millisecond", text);
        text = std::to_string(*duration / 1'000'000);
        return std::string();
      },
      "", kTakesUnits);
}

CLI::Validator as_host() {
  return CLI::Validator(
      [](std::string& text) {
        auto host = parse_host(text);
        if (!host) return host.error().message;
        text = std::move(*host);
        return std::string();
      },
      "");
}

CLI::Option* add_size(CLI::App& app, const std::string& name, uint64_t& bytes, const SizeRule& rule,
                      const std::string& help) {
  const auto store = [name, rule, &bytes](const std::string& text) {
    const auto size = parse_size_within(text, rule);
    if (!size) throw CLI::ValidationError(name, size.error().message);
    bytes = *size;
  };
  return app.add_option_function<std::string>(name, store, help)->type_name("SIZE")->default_str(format_size(bytes));
}

void read_numbers_as_decimal(CLI::App& app) {
  for (CLI::Option* option : app.get_options()) {
    const std::string type = option->get_type_name();
    const bool is_unsigned = type.starts_with("UINT");
    if ((is_unsigned || type.starts_with("INT")) && !takes_units(*option))
      option->transform(
          CLI::Validator([is_unsigned](std::string& text) { return make_decimal(text, is_unsigned); }, ""));
  }
  for (CLI::App* command : app.get_subcommands({})) read_numbers_as_decimal(*command);
}

void refuse_wrong_variables(CLI::App& command) {
  for (CLI::App* at = &command; at; at = at->get_parent())
    for (CLI::Option* option : at->get_options()) {
      const char* value = std::getenv(option->get_envname().c_str());
      if (option->count() > 0 || !value || *value == '\0') continue;
      option->add_result(value);
      option->run_callback();
    }
}

}  // namespace mneme::cmd
