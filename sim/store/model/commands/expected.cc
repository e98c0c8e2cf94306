#include "sim/store/model/commands/expected.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/store/model/words.h"

namespace mneme::sim::types {

namespace {

using ReplyKind = protocol::Reply::Kind;

// Whether a score of zero keeps its sign depends on the encoding, also in Redis.
std::string_view without_sign_of_zero(std::string_view text) { return text == "-0" ? "0" : text; }

std::string described(const protocol::Reply& reply) {
  switch (reply.kind) {
    case ReplyKind::kNull: return "nil";
    case ReplyKind::kInteger: return std::to_string(reply.integer);
    case ReplyKind::kArray: return fmt::format("{} elements", reply.elements.size());
    case ReplyKind::kBulk: return "'" + shown_word(reply.text) + "'";
    default: return reply.text;
  }
}

}  // namespace

Expected::Expected() = default;
Expected::Expected(Range numbers) : scalar_{ReplyKind::kInteger, numbers.least}, max_(numbers.max_value) {}
Expected::Expected(std::string text, ReplyKind kind) : scalar_{.kind = kind, .text = std::move(text)} {}
Expected::Expected(const char* text) : Expected(std::string(text)) {}
Expected::Expected(Array elements) : rule_(Rule::kArray), elements_(std::move(elements)) {}
Expected::Expected(Selection selection) : rule_(Rule::kSelection), selection_(std::move(selection)) {
  std::ranges::sort(selection_.from);
}
Expected::Expected(const Expected&) = default;
Expected::Expected(Expected&&) noexcept = default;
Expected& Expected::operator=(const Expected&) = default;
Expected& Expected::operator=(Expected&&) noexcept = default;
Expected::~Expected() = default;

Expected Expected::anything() {
  Expected expected;
  expected.rule_ = Rule::kAnything;
  return expected;
}

bool Expected::is_error(std::string_view beginning) const {
  return scalar_.kind == ReplyKind::kError && scalar_.text.starts_with(beginning);
}

void Expected::pass_through_lua() {
  constexpr int64_t kLargestExact = int64_t{1} << 53;
  if (scalar_.integer > kLargestExact || scalar_.integer < -kLargestExact) rule_ = Rule::kAnything;
  for (Expected& element : elements_) element.pass_through_lua();
}

bool Expected::matches_scalar(const protocol::Reply& reply) const {
  if (reply.kind != scalar_.kind) return false;
  if (reply.kind == ReplyKind::kError) return reply.text.starts_with(scalar_.text);
  return without_sign_of_zero(reply.text) == without_sign_of_zero(scalar_.text) && reply.integer >= scalar_.integer &&
         reply.integer <= max_;
}

std::string Expected::difference(const protocol::Reply& reply) const {
  if (rule_ == Rule::kAnything) return {};
  if (rule_ == Rule::kScalar && matches_scalar(reply)) return {};
  if (rule_ == Rule::kScalar)
    return fmt::format("{} instead of {}{}", described(reply), described(scalar_),
                       max_ > scalar_.integer ? fmt::format(" to {}", max_) : "");
  if (selection_.is_single) return difference_to_selection({.kind = ReplyKind::kArray, .elements = {reply}});
  const size_t size = rule_ == Rule::kArray ? elements_.size() : selection_.count * (selection_.with_values ? 2 : 1);
  if (reply.kind != ReplyKind::kArray || reply.elements.size() != size)
    return fmt::format("{} instead of {} elements", described(reply), size);
  if (rule_ == Rule::kSelection) return difference_to_selection(reply);
  for (size_t i = 0; i < size; ++i)
    if (const std::string inner = elements_[i].difference(reply.elements[i]); !inner.empty())
      return fmt::format("element {}: {}", i + 1, inner);
  return {};
}

std::string Expected::pattern() const {
  if (rule_ == Rule::kAnything || max_ > scalar_.integer) return "...";
  if (rule_ == Rule::kScalar) {
    switch (scalar_.kind) {
      case ReplyKind::kNull: return "nil";
      case ReplyKind::kInteger: return fmt::format(":{}", scalar_.integer);
      case ReplyKind::kBulk: return "'" + escaped(scalar_.text, kSignsOfScripts) + "'";
      case ReplyKind::kError: return "-" + scalar_.text + "...";
      default: return "+" + scalar_.text;
    }
  }
  if (selection_.is_single || selection_.count != selection_.from.size() || selection_.may_repeat) return "...";
  Array all = elements_;
  for (const auto& [name, value] : selection_.from) {
    all.emplace_back(name);
    if (selection_.with_values) all.emplace_back(value);
  }
  std::string text;
  for (const Expected& element : all) text += (text.empty() ? "" : " ") + element.pattern();
  return "[" + text + "]";
}

std::string Expected::difference_to_selection(const protocol::Reply& reply) const {
  const Pairs& from = selection_.from;
  std::vector<bool> is_taken(from.size());
  for (auto element = reply.elements.begin(); element != reply.elements.end(); ++element) {
    size_t at = std::ranges::lower_bound(from, element->text, {}, &Pairs::value_type::first) - from.begin();
    while (at < from.size() && is_taken[at]) ++at;
    if (element->kind != ReplyKind::kBulk || at == from.size() || from[at].first != element->text)
      return described(*element) + ", which is repeated or not stored";
    is_taken[at] = !selection_.may_repeat;
    if (!selection_.with_values) continue;
    if (const std::string inner = Expected(from[at].second).difference(*++element); !inner.empty())
      return fmt::format("for '{}': {}", shown_word(from[at].first), inner);
  }
  return {};
}

}  // namespace mneme::sim::types
