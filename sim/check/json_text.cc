#include "sim/check/json_text.h"

#include <cmath>
#include <nlohmann/json.hpp>

#include "core/base/printable.h"
#include "sim/check/edn.h"
#include "sim/check/file_text.h"

namespace mneme::check {
namespace {

// Receives the elements of a JSON value from the library's SAX parser.
struct EdnWriter {
  std::string out;
  std::string error;

  bool add(std::string_view token) {
    out.append(token).push_back(' ');
    return true;
  }
  bool null() { return add("nil"); }
  bool boolean(bool fact) { return add(fact ? "true" : "false"); }
  bool number_integer(int64_t number) { return add(std::to_string(number)); }
  bool number_unsigned(uint64_t number) { return add(std::to_string(number)); }
  bool number_float(double number, const std::string& text) {
    // JSON has one kind of number, so 2.0 is 2.
    const bool whole = std::abs(number) < 1e15 && number == std::trunc(number);
    return whole ? number_integer(static_cast<int64_t>(number)) : add(text);
  }
  bool string(const std::string& text) {
    append_edn_string(out, text);
    return add("");
  }
  bool key(const std::string& text) { return string(text); }
  bool binary(const nlohmann::json::binary_t&) { return false; }
  bool start_object(size_t) { return add("{"); }
  bool end_object() { return add("}"); }
  bool start_array(size_t) { return add("["); }
  bool end_array() { return add("]"); }
  bool parse_error(size_t, const std::string&, const std::exception& problem) {
    // The library's message begins with a position within the entry, and may end with a long excerpt of the input.
    std::string_view what = problem.what();
    if (const size_t dash = what.find(" - "); dash != std::string_view::npos) what.remove_prefix(dash + 3);
    error = printable(what, 120);
    return false;
  }
};

// The index of the last byte of the string or comment that begins at `at`; `at` if there is none.
size_t end_of_string_or_comment(std::string_view text, size_t at) {
  if (text[at] == '"') {
    for (++at; at < text.size() && text[at] != '"';) at += text[at] == '\\' ? 2 : 1;
    return at;
  }
  if (text.substr(at).starts_with("//")) return std::min(text.find('\n', at), text.size());
  if (text.substr(at).starts_with("/*")) return std::min(text.find("*/", at + 2), text.size()) + 1;
  return at;
}

}  // namespace

Result<JsonExtent> measure_json(std::string_view text) {
  text = text.substr(0, kMaxEntryBytes + 1);
  JsonExtent extent{.bytes = text.size()};
  size_t depth = 0;
  size_t elements = 0;
  for (size_t at = 0; at < extent.bytes; ++at) {
    switch (text[at]) {
      case '"':
      case '/': at = end_of_string_or_comment(text, at); break;
      case ':': extent.members += depth == 1 ? 1 : 0; break;
      case '[':
      case '{': ++depth; [[fallthrough]];
      case ',':
        if (++elements > kMaxEntryElements) return entry_has_too_many_elements();
        break;
      case ']':
      case '}':
        if (depth-- <= 1) extent.bytes = at + 1;
        break;
      default: break;
    }
  }
  if (extent.bytes > kMaxEntryBytes) return entry_too_large();
  return extent;
}

Result<std::string> json_to_edn(std::string_view json) {
  EdnWriter writer;
  constexpr bool kNothingMayFollow = true;
  constexpr bool kIgnoreComments = true;
  if (!nlohmann::json::sax_parse(json, &writer, nlohmann::json::input_format_t::json, kNothingMayFollow,
                                 kIgnoreComments)) {
    return fail(ErrorCode::kInvalid, "the object is not valid JSON: " + writer.error);
  }
  return std::move(writer.out);
}

}  // namespace mneme::check
