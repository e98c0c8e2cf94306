#include "core/shard/slot_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace mneme::shard {

namespace {

std::vector<std::string> segments_around(char separator, std::string_view text) {
  std::vector<std::string> segments(1);
  for (const char c : text) {
    if (c == separator)
      segments.emplace_back();
    else
      segments.back() += c;
  }
  return segments;
}

// A rule cannot be corrected later, so whatever looks like a mistake is refused.
Result<void> check_rule(std::string_view rule) {
  if (rule.empty()) return fail(ErrorCode::kInvalid, "a rule is empty; write the beginning of keys, such as bull:*:");
  if (rule.size() > SlotRules::kLongestRule)
    return fail(ErrorCode::kInvalid,
                fmt::format("a rule has {} bytes; the limit is {}", rule.size(), SlotRules::kLongestRule));
  if (std::ranges::any_of(rule, [](char c) { return c <= ' ' || c > '~'; }))
    return fail(ErrorCode::kInvalid, "a rule must consist of printable ASCII characters without spaces");
  if (const size_t at = rule.find_first_of("?[]{}\\'\""); at != std::string_view::npos)
    return fail(
        ErrorCode::kInvalid,
        fmt::format("the rule {} has the character {}; write only plain text and *, as in bull:*:", rule, rule[at]));
  if (rule.ends_with('*'))
    return fail(ErrorCode::kInvalid,
                fmt::format("the rule {} ends with *; write jobs: to give all keys with that prefix one slot, or "
                            "jobs:*: for one slot per name",
                            rule));
  return {};
}

bool has_hash_tag(std::string_view key) {
  const size_t open = key.find('{');
  const size_t close = key.find('}', open);
  return close != std::string_view::npos && close > open + 1;
}

// Returns the length of the shortest prefix that matches, or 0 if none does.
size_t matching_prefix(std::span<const std::string> segments, std::string_view key) {
  if (!key.starts_with(segments.front())) return 0;
  size_t end = segments.front().size();
  for (const std::string& segment : segments.subspan(1)) {
    const size_t at = key.find(segment, end);
    if (at == std::string_view::npos) return 0;
    end = at + segment.size();
  }
  return end;
}

}  // namespace

Result<SlotRules> SlotRules::parse(std::string_view text) {
  SlotRules rules;
  if (text.empty()) return rules;
  if (const auto count = static_cast<size_t>(std::ranges::count(text, ',')) + 1; count > kMaxRules)
    return fail(ErrorCode::kInvalid, fmt::format("there are {} rules; the limit is {}", count, kMaxRules));
  if (text.size() > kMaxRules * (kLongestRule + 1))  // before any copy
    return fail(ErrorCode::kInvalid,
                fmt::format("the rules have {} bytes; the limit is {} for each", text.size(), kLongestRule));
  Parsed parsed{std::string(text)};
  for (const std::string& rule : segments_around(',', text)) {
    TRY(check_rule(rule));
    parsed.rules.push_back(segments_around('*', rule));
  }
  rules.parsed_ = std::make_shared<const Parsed>(std::move(parsed));
  return rules;
}

std::string_view SlotRules::hashed_part(std::string_view key) const {
  for (const std::vector<std::string>& segments : parsed_->rules)
    if (const size_t length = matching_prefix(segments, key); length > 0)
      return has_hash_tag(key) ? key : key.substr(0, length);
  return key;
}

}  // namespace mneme::shard
