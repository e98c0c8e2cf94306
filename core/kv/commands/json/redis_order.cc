#include "core/kv/commands/json/redis_order.h"

#include "core/base/text.h"
#include "core/kv/commands/json/targets.h"

namespace mneme::kv::json {

namespace {

// The child to which the first `depth` ordinals lead; the root has no name.
Child child_at(const Document& document, const Location& location, size_t depth) {
  Child child{{.value = document.root()}};
  for (const char32_t ordinal : std::span(location).first(depth))
    child = document.child(child.value, ordinal).value_or(Child());
  return child;
}

// Inner values go before outer ones. Among siblings, names go first and ascend, and then numbers descend.
bool is_changed_before(const Document& document, const Location& a, const Location& b) {
  const auto shared = static_cast<size_t>(std::ranges::mismatch(a, b).in1 - a.begin());
  if (shared == a.size() || shared == b.size()) return shared == b.size();
  const Text name_of_a = child_at(document, a, shared + 1).name;
  if (name_of_a.empty()) return a[shared] > b[shared];
  const Unquoted first(name_of_a, document.charges());
  const Unquoted second(child_at(document, b, shared + 1).name, document.charges());
  const std::optional<uint64_t> first_number = whole_number<uint64_t>(first.view());
  const std::optional<uint64_t> second_number = whole_number<uint64_t>(second.view());
  if (first_number && second_number) return *first_number >= *second_number;
  return first_number || second_number ? second_number.has_value() : first.view() < second.view();
}

std::vector<const Match*> charged_order(const Document& document, const Matches& matches) {
  document.charges().prepay(work_of_merging(matches.size()));
  return in_document_order({matches.data(), matches.size()}, document.meter());
}

}  // namespace

std::optional<size_t> last_changed_array(const Document& document, const Matches& matches) {
  std::optional<size_t> last;
  for (size_t at = 0; at < matches.size(); ++at) {
    if (form_of(matches[at].value) != Form::kArray) continue;
    if (!last || is_changed_before(document, matches[*last].location, matches[at].location)) last = at;
  }
  return last;
}

Result<void> check_removal(const Document& document, const Matches& matches) {
  if (matches.size() < 2) return {};
  const Location* outer = nullptr;
  for (const Match* match : charged_order(document, matches)) {
    const Location& location = match->location;
    if (outer == nullptr || !location.starts_with(*outer))
      outer = &location;
    else if (location == *outer && child_at(document, location, location.size()).name.empty())
      return rejected("ERR a path that selects an element of an array twice is not supported by JSON.DEL");
  }
  return {};
}

Result<void> check_merge(const Document& document, const Matches& matches, Text patch) {
  if (matches.size() < 2 || form_of(patch) != Form::kObject) return {};
  std::vector<const Match*> around;
  for (const Match* match : charged_order(document, matches)) {
    const Location& location = match->location;
    while (!around.empty() && (around.back()->location == location || !location.starts_with(around.back()->location)))
      around.pop_back();
    if (!around.empty()) {
      const Match& outer = *around.back();
      const size_t ordinal = location[outer.location.size()];
      const Text name = document.child(outer.value, ordinal).value_or(Child()).name;
      if (document.member(patch, name.empty() ? fmt::format("\"{}\"", ordinal) : name))
        return rejected("ERR a patch of a member in which its path selects a further value is not supported");
    }
    around.push_back(match);
  }
  return {};
}

Result<void> check_repeated_key(const Path& path, const Document& before, const Document& now) {
  const auto counts_from_end = [](const Segment& segment) { return segment.selectors[0].start.value_or(0) < 0; };
  if (path.is_singular() && std::ranges::none_of(path.segments, counts_from_end)) return {};
  const Matches first = TRY(matches_of(path, before));
  const Matches second = TRY(matches_of(path, now));
  if (std::ranges::equal(first, second, {}, &Match::location, &Match::location)) return {};
  return rejected("ERR a path whose matches depend on an earlier value of the same JSON.MSET is not supported");
}

}  // namespace mneme::kv::json
