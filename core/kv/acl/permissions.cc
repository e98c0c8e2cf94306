#include "core/kv/acl/permissions.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "core/store/limits.h"

namespace mneme::acl {

std::vector<std::string_view> split_rules(std::string_view line) {
  std::vector<std::string_view> words;
  for (size_t begin = 0; begin < line.size();) {
    const size_t end = std::min(line.find(' ', begin), line.size());
    if (end > begin) words.push_back(line.substr(begin, end - begin));
    begin = end + 1;
  }
  return words;
}

Result<std::vector<std::string>> join_selectors(kv::Args words) {
  size_t bytes = 0;
  for (const std::string_view word : words) bytes += word.size() + 1;
  if (words.size() > limits::kMaxUserRules || bytes > limits::kMaxUserBytes)
    return fail(ErrorCode::kTooLarge,
                fmt::format("a user has at most {} rules of {} bytes together; use patterns and categories",
                            limits::kMaxUserRules, limits::kMaxUserBytes));
  std::vector<std::string> rules;
  for (size_t at = 0; at < words.size();) {
    const std::string_view first = words[at++];
    std::string& rule = rules.emplace_back(first);
    while (rule.starts_with('(') && !rule.ends_with(')')) {
      if (at == words.size())
        return fail(ErrorCode::kInvalid, fmt::format("Unmatched parenthesis in acl selector starting at '{}'.", first));
      (rule += ' ') += words[at++];
    }
  }
  return rules;
}

Result<Permissions> Permissions::parse(std::string_view text) {
  Permissions permissions;
  for (const std::string& rule : TRY(join_selectors(split_rules(text)))) TRY(permissions.apply(rule, nullptr));
  return permissions;
}

Result<void> Permissions::apply(std::string_view rule, const kv::CommandTable* known) {
  if (equals_ignoring_case(rule, "clearselectors")) {
    selectors_.resize(1);
    return {};
  }
  if (!rule.starts_with('(') || !rule.ends_with(')')) return selectors_.front().apply(rule, known);
  Selector selector;
  for (const std::string_view word : split_rules(rule.substr(1, rule.size() - 2))) {
    // In text(), a word that ends with ')' would close the selector. Users can write the pattern [)] instead.
    if (word.ends_with(')')) return fail(ErrorCode::kInvalid, std::string(kRuleSyntaxError));
    TRY(selector.apply(word, known));
  }
  selectors_.push_back(std::move(selector));
  return {};
}

std::optional<Denial> Permissions::check(const kv::CommandSpec& spec, kv::Args args, uint8_t database,
                                         uint64_t* work) const {
  kv::GlobBudget budget;
  std::optional<Denial> best = selectors_.front().check(spec, args, database, budget);
  for (size_t i = 1; best && i < selectors_.size(); ++i) {
    const std::optional<Denial> denial = selectors_[i].check(spec, args, database, budget);
    if (!denial || std::tie(denial->kind, denial->passed) > std::tie(best->kind, best->passed)) best = denial;
  }
  if (work != nullptr) *work += budget.steps;
  return best;
}

bool Permissions::allows_channel(std::string_view name, bool is_pattern) const {
  kv::GlobBudget budget;
  return std::ranges::any_of(selectors_,
                             [&](const Selector& one) { return one.allows_channel(name, is_pattern, budget); });
}

bool Permissions::allows_reading(std::string_view key, std::optional<uint8_t> database) const {
  kv::GlobBudget budget;
  return std::ranges::any_of(selectors_,
                             [&](const Selector& one) { return one.allows_reading(key, database, budget); });
}

bool Permissions::allows_everything() const { return std::ranges::any_of(selectors_, &Selector::allows_everything); }

std::string Permissions::text() const {
  std::string line = selectors_.front().text();
  for (const Selector& selector : selectors().subspan(1)) line += fmt::format(" ({})", selector.text());
  return line;
}

std::string error_for_client(const Denial& denial) {
  if (denial.kind == Denial::Kind::kSortOption)
    return fmt::format("ERR {} option of SORT denied due to insufficient ACL permissions.", denial.object);
  if (denial.kind == Denial::Kind::kDatabase) return "NOPERM No permissions to access database";
  if (denial.kind == Denial::Kind::kCommand)
    return fmt::format("NOPERM this user has no permissions to run the '{}' command", denial.object);
  return fmt::format("NOPERM this user has no permissions to access one of the {} used as arguments",
                     denial.kind == Denial::Kind::kKey ? "keys" : "channels");
}

std::string error_for_script(const Denial& denial) {
  const std::string cannot = "ERR The user executing the script can't ";
  switch (denial.kind) {
    case Denial::Kind::kDatabase: return cannot + "access the database";
    case Denial::Kind::kCommand: return cannot + "run this command or subcommand";
    case Denial::Kind::kKey: return cannot + "access at least one of the keys mentioned in the command arguments";
    case Denial::Kind::kChannel: return cannot + "publish to the channel mentioned in the command";
    case Denial::Kind::kSortOption: break;
  }
  return error_for_client(denial);
}

}  // namespace mneme::acl
