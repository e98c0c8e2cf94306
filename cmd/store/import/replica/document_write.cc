#include "cmd/store/import/replica/document_write.h"

#include <cmath>
#include <set>

#include "cmd/store/import/replica/write.h"
#include "core/kv/json/path.h"

namespace mneme::cmd::importing {

namespace {

namespace json = kv::json;
using Probe = DocumentWrite::Probe;

// Returns nullopt if some module may read the text differently.
std::optional<json::Path> plain_path(std::string_view text) {
  const auto is_plain_byte = [](char c) {
    return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z') || static_cast<uint8_t>(c) >= 0x80 ||
           std::string_view("_-:@$.[]'\"").contains(c);
  };
  const auto is_plain_step = [](const json::Segment& segment) {
    const json::Selector& step = segment.selectors[0];
    return segment.is_singular() && step.start.value_or(0) >= -1 &&
           json::members_of(step.name).find_first_of("$[]'\"") == std::string_view::npos && step.name != "\"\"";
  };
  if (!std::ranges::all_of(text, is_plain_byte)) return std::nullopt;
  Result<json::Path> path = json::parse_path(text);
  if (!path || !std::ranges::all_of(path->segments, is_plain_step)) return std::nullopt;
  return std::move(*path);
}

bool ends_with_index(const json::Path& path) {
  return !path.is_root() && path.segments.back().selectors[0].sort == json::Selector::Sort::kIndex;
}

bool is_large_integer(std::string_view number) {
  constexpr double kFirstRounded = 0x1p53;
  return number.find_first_of(".eE") == std::string_view::npos &&
         std::abs(json::Number::of(number).real) >= kFirstRounded;
}

// JSON.SET and JSON.MSET
DocumentWrite setting(const std::vector<std::string>& words) {
  DocumentWrite write{.sign = DocumentWrite::Sign::kNoMatch};
  std::set<std::string_view> keys;
  for (size_t at = 1; at + 2 < words.size(); at += 3) {
    const std::optional<json::Path> path = plain_path(words[at + 1]);
    // RedisJSON follows all paths before it sets the first value.
    if (!path || !keys.insert(words[at]).second) return {.is_simple = false};
    if (path->is_root()) write.probes.push_back({Probe::Sort::kExpiry, {"PTTL", words[at]}});
    if (is_one_of(words[0], {"json.set"})) break;
  }
  return write;
}

bool are_at_least(int64_t lowest, std::span<const std::string> indexes) {
  return std::ranges::all_of(indexes, [&](const std::string& index) { return parse_integer(index) >= lowest; });
}

// The text of the reply itself, or of the element of the list for a path with one match.
std::string_view only_text(const protocol::Reply& reply) {
  return reply.elements.empty() ? reply.text : reply.elements[0].text;
}

bool has_no_match(const protocol::Reply& reply) {
  using enum protocol::Reply::Kind;
  return reply.kind == kNull || (reply.kind == kArray && reply.elements.empty()) || reply.text == "[]";
}

}  // namespace

DocumentWrite DocumentWrite::of(const std::vector<std::string>& words) {
  if (!equals_ignoring_case(std::string_view(words[0]).substr(0, 5), "json.")) return {};
  const auto is = [&](std::initializer_list<std::string_view> names) { return is_one_of(words[0], names); };
  if (is({"json.set", "json.mset"})) return setting(words);
  const size_t words_with_path = is({"json.strappend"}) ? 4 : 3;
  const std::string text = words.size() >= words_with_path ? words[2] : ".";
  const std::optional<json::Path> path = plain_path(text);
  if (!path) return {.is_simple = false};
  const std::string& key = words[1];
  const std::span<const std::string> rest = std::span(words).subspan(std::min<size_t>(words.size(), 3));
  if (is({"json.del", "json.forget"})) {
    if (path->segments.size() != 1) return {};
    return {.probes = {{Probe::Sort::kLastMember, {ends_with_index(*path) ? "JSON.ARRLEN" : "JSON.OBJLEN", key}}}};
  }
  if (is({"json.clear"})) return {.probes = {{Probe::Sort::kClearedScalar, {"JSON.TYPE", key, text}}}};
  if (is({"json.merge"})) {
    DocumentWrite write{.sign = Sign::kNoMatch};
    if (words[3].contains("null")) write.probes.push_back({Probe::Sort::kNewValue, {"JSON.TYPE", key, text}});
    return write;
  }
  // RedisJSON may keep the numbers of an array with less precision.
  if (is({"json.numincrby", "json.nummultby"}))
    return {.is_simple = !ends_with_index(*path) && !is_large_integer(words[3]), .sign = Sign::kNoMatchOrLargeInteger};
  if (is({"json.strappend", "json.arrappend"})) return {.sign = Sign::kNoMatch};
  if (is({"json.arrinsert"})) return {.is_simple = are_at_least(-1, rest.first(1)), .sign = Sign::kNoMatch};
  if (is({"json.arrpop"})) return {.is_simple = are_at_least(-1, rest)};
  if (is({"json.arrtrim"})) return {.is_simple = are_at_least(0, rest)};  // valkey-json does not count from the end
  return {.is_simple = is({"json.toggle"})};
}

bool DocumentWrite::Probe::shows_difference(const protocol::Reply& reply) const {
  if (reply.kind == protocol::Reply::Kind::kError) return true;
  switch (sort) {
    case Sort::kExpiry: return reply.integer >= 0;
    case Sort::kLastMember: return reply.integer == 1;
    case Sort::kClearedScalar: return is_one_of(only_text(reply), {"string", "boolean"});
    case Sort::kNewValue: return has_no_match(reply);
  }
  return true;
}

bool DocumentWrite::shows_difference(const protocol::Reply& own_reply) const {
  if (sign == Sign::kNone) return false;
  const std::string_view text = own_reply.text;
  const std::string_view number = text.starts_with('[') ? json::members_of(text) : text;
  return has_no_match(own_reply) || (sign == Sign::kNoMatchOrLargeInteger && is_large_integer(number));
}

}  // namespace mneme::cmd::importing
