// JSON as text. Documents are kept as *compact text*: no white space, strings with the fewest escapes, and no name
// twice in an object. Numbers stay as they were written, so none loses a digit.
//
//   parse(R"({ "a": [1.50, "\u0041"] })")->text == R"({"a":[1.50,"A"]})"
//
// A *stored text* is compact text in which a reference may stand for an array or an object (document.h). The functions
// that take a Text accept any bytes, because those of a backup are input. Malformed ones give nonsense, but no crash.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/error.h"
#include "core/kv/json/charges.h"

namespace mneme::kv::json {

using Text = std::string_view;  // the stored text of one value

// A reference is this byte, 'a' or 'o', and a decimal number. Compact text has control characters only as escapes.
inline constexpr char kReferenceMark = '\x01';
constexpr bool is_reference(Text value) { return value.starts_with(kReferenceMark); }

enum class Form : uint8_t { kNull, kBoolean, kNumber, kString, kArray, kObject };
[[nodiscard]] Form form_of(Text value);
inline bool is_container(Text value) { return form_of(value) >= Form::kArray; }

struct Parsed {
  std::string text;
  size_t depth = 0;  // The nesting depth of arrays and objects; 0 for a scalar.
};
// An error's message is the reply for the client. Of several members with one name, the first gives the position and
// the last the value.
[[nodiscard]] Result<Parsed> parse(std::string_view source);
// Like the above, for a text of any length. May throw or suspend. Charges the meter for the parser's temporary memory,
// and lets it pause during the scan. The caller must first pay for the result, and for kWorkOfParsedByte with
// Meter::charge().
[[nodiscard]] Result<Parsed> parse(std::string_view source, Charges& charges);
[[nodiscard]] std::unexpected<Error> too_deep();

[[nodiscard]] std::string quoted(std::string_view string);
[[nodiscard]] std::string unquoted(Text string);
// Like unquoted(), for a string of any length, which is copied only if it has escapes. The constructor may throw or
// suspend.
class Unquoted {
 public:
  Unquoted(Text string, Charges& charges);
  std::string_view view() const { return view_; }

 private:
  Temporary memory_;
  std::string copy_;
  std::string_view view_;
};

// An element of an array, or a member of an object.
struct Member {
  std::string_view name;  // Includes the quotes. Empty in an array.
  Text value;

  std::string_view text() const { return name.empty() ? value : std::string_view(name.begin(), value.end()); }
};
// Removes and returns the first of the comma-separated `members`, which must not be empty.
Member take_member(std::string_view& members, bool have_names);
// Strips the brackets of an array or object, which must not be a reference.
constexpr std::string_view members_of(Text container) {
  return container.size() < 2 ? std::string_view() : container.substr(1, container.size() - 2);
}

struct Number {
  double real = 0;
  std::optional<__int128> integer;  // Set if the text is an integer that fits into int64_t or uint64_t.

  static Number of(Text number);
  std::partial_ordering operator<=>(const Number& other) const {
    return integer && other.integer ? *integer <=> *other.integer : real <=> other.real;
  }
};
// The shortest text that gives the number again, with a point or an exponent. `real` is finite.
[[nodiscard]] std::string text_of(double real);

// What JSON.GET puts between the tokens.
struct Spacing {
  std::string_view indent;   // once for each level
  std::string_view newline;  // before each member, and behind the last
  std::string_view space;    // behind a colon

  bool is_compact() const { return indent.empty() && newline.empty() && space.empty(); }
};
inline constexpr uint64_t kWorkOfSpacedByte = 4;
// Stops counting soon after `max_bytes`. Both functions may pause in a lane, but count nothing against the budget.
[[nodiscard]] size_t spaced_size(std::string_view compact, const Spacing& spacing, size_t max_bytes, Meter& meter);
// `size` is the result of spaced_size().
[[nodiscard]] std::string spaced(std::string_view compact, const Spacing& spacing, size_t size, Meter& meter);

}  // namespace mneme::kv::json
