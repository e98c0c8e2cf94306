#include "core/kv/acl/selector.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/rows/unsupported_commands.h"

namespace mneme::acl {

namespace {

constexpr std::string_view kUnknownInRule = "Unknown command or category name in ACL";
constexpr std::pair<std::string_view, std::string_view> kRuleAliases[] = {
    {"allchannels", "&*"}, {"allcommands", "+@all"}, {"allkeys", "~*"}, {"nocommands", "-@all"}};

// Rules that were written for Redis may name these commands, and those of kv::refusal_of(). Any other unknown name is
// an error, because a mistyped rule would deny nothing.
constexpr std::string_view kOnlyInRedis[] = {"lolwut", "memory|doctor", "memory|purge", "pfdebug", "pfselftest"};

std::unexpected<Error> bad_rule(std::string_view why) { return fail(ErrorCode::kInvalid, std::string(why)); }

std::unexpected<Error> useless_pattern(std::string_view kind, std::string_view list) {
  return bad_rule(fmt::format(
      "Adding a pattern after the * pattern (or the 'all{0}' flag) is not valid and does not have any effect. Try "
      "'reset{0}' to start with an empty list of {1}",
      kind, list));
}

// True if `name` is a subcommand of `parent`, as "config|get" is of "config".
bool is_below(std::string_view name, std::string_view parent) {
  return name.size() > parent.size() && name[parent.size()] == '|' && name.starts_with(parent);
}

bool names_call(std::string_view rule, const kv::CommandSpec& spec, kv::Args args) {
  if (rule == spec.name || is_below(spec.name, rule)) return true;
  return is_below(rule, spec.name) && args.size() > 1 &&
         equals_ignoring_case(args[1], rule.substr(spec.name.size() + 1));
}

// `name` must be a command or, in a rule that allows, a command with its first argument.
Result<void> check_known(std::string_view name, bool allows, const kv::CommandTable& known) {
  const kv::CommandSpec* spec = known.find(name);
  if (spec != nullptr && !spec->is(kv::kInternal)) return {};
  if (!kv::refusal_of(name).empty() || std::ranges::count(kOnlyInRedis, name) != 0) return {};
  spec = known.find(name.substr(0, name.rfind('|')));
  if (!allows || spec == nullptr || spec->is(kv::kInternal)) return bad_rule(kUnknownInRule);
  if (spec->name.contains('|')) return bad_rule("Allowing first-arg of a subcommand is not supported");
  if (name.ends_with('|')) return bad_rule(kRuleSyntaxError);
  if (spec->is(kv::kContainer)) return bad_rule(kUnknownInRule);
  return {};
}

void append_rule(std::string& line, std::string_view prefix, std::string_view rest = {}) {
  if (!line.empty() && !prefix.empty()) line += ' ';
  (line += prefix) += rest;
}

}  // namespace

bool has_separator(std::string_view text) {
  return std::ranges::any_of(text, [](char c) { return c == '\0' || c == ' ' || (c >= '\t' && c <= '\r'); });
}

Result<void> Selector::apply(std::string_view rule, const kv::CommandTable* known) {
  if (rule.empty() || has_separator(rule)) return bad_rule(kRuleSyntaxError);
  for (const auto& [alias, meaning] : kRuleAliases)
    if (equals_ignoring_case(rule, alias)) rule = meaning;
  if (rule[0] == '+' || rule[0] == '-') return add_command_rule(rule, known);
  if (rule[0] == '~' || rule[0] == '%') return add_key_pattern(rule);
  if (rule[0] == '&') return add_channel_pattern(rule.substr(1));
  if (equals_ignoring_case(rule.substr(0, 3), "db=")) return set_databases(rule.substr(3));
  if (equals_ignoring_case(rule, "alldbs"))
    databases_.reset();
  else if (equals_ignoring_case(rule, "resetdbs"))
    databases_ = Databases();
  else if (equals_ignoring_case(rule, "resetkeys"))
    keys_.clear();
  else if (equals_ignoring_case(rule, "resetchannels"))
    channels_.clear();
  else
    return bad_rule(kRuleSyntaxError);
  return {};
}

Result<void> Selector::add_command_rule(std::string_view rule, const kv::CommandTable* known) {
  CommandRule added{rule[0] == '+', std::string(rule.substr(1)), 0};
  for (char& c : added.name) c = to_lower(c);
  if (added.name == "@all") {
    allows_other_commands_ = added.allows;
    commands_.clear();
    return {};
  }
  if (added.name.starts_with('@')) {
    added.category = find_category(rule.substr(2));
    if (added.category == 0) return bad_rule(kUnknownInRule);
  } else if (known != nullptr) {
    TRY(check_known(added.name, added.allows, *known));
  }
  std::erase_if(commands_,
                [&](const CommandRule& old) { return old.name == added.name || is_below(old.name, added.name); });
  commands_.push_back(std::move(added));
  return {};
}

Result<void> Selector::add_key_pattern(std::string_view rule) {
  if (rule != "~*" && has_all_keys(kFullAccess)) return useless_pattern("keys", "patterns");
  const size_t tilde = rule.find('~');
  if (tilde == std::string_view::npos || tilde == 1) return bad_rule(kRuleSyntaxError);
  KeyAccess access = tilde == 0 ? kFullAccess : 0;
  for (size_t at = 1; at < tilde; ++at) {
    const char letter = to_lower(rule[at]);
    if (letter != 'r' && letter != 'w') return bad_rule(kRuleSyntaxError);
    access |= letter == 'r' ? kReading : kWriting;
  }
  const std::string_view glob = rule.substr(tilde + 1);
  if (const auto same = std::ranges::find(keys_, glob, &KeyPattern::glob); same != keys_.end())
    same->access |= access;
  else
    keys_.push_back({std::string(glob), access});
  if (has_all_keys(kFullAccess)) keys_ = {{"*", kFullAccess}};
  return {};
}

Result<void> Selector::add_channel_pattern(std::string_view glob) {
  if (glob == "*") channels_.clear();
  if (has_all_channels()) return useless_pattern("channels", "channels");
  if (std::ranges::find(channels_, glob) == channels_.end()) channels_.emplace_back(glob);
  return {};
}

// A database that no cluster can have is left out.
Result<void> Selector::set_databases(std::string_view list) {
  Databases allowed;
  for (size_t begin = 0, end = 0; begin <= list.size(); begin = end + 1) {
    end = std::min(list.find(',', begin), list.size());
    const std::string_view number = list.substr(begin, end - begin);
    if (parse_integer(number).value_or(-1) < 0) return bad_rule(kRuleSyntaxError);
    allowed |= named_database(number);
  }
  databases_ = allowed;
  return {};
}

bool Selector::allows_reading(std::string_view key, std::optional<uint8_t> database, kv::GlobBudget& budget) const {
  if (databases_ && (!database || !databases_->test(*database))) return false;
  return std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
    return (pattern.access & kReading) != 0 && kv::glob_matches(pattern.glob, key, &budget);
  });
}

bool Selector::has_all_keys(KeyAccess access) const {
  return std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
    return pattern.glob == std::string_view("*") && (pattern.access & access) == access;
  });
}

bool Selector::allows_everything() const {
  return allows_other_commands_ && std::ranges::all_of(commands_, &CommandRule::allows) && has_all_keys(kFullAccess) &&
         has_all_channels() && !databases_;
}

bool Selector::allows_command(const kv::CommandSpec& spec, kv::Args args) const {
  if (spec.is(kv::kNoAuth)) return true;
  const Categories categories = commands_.empty() ? 0 : categories_of(spec);
  const auto last = std::find_if(commands_.rbegin(), commands_.rend(), [&](const CommandRule& rule) {
    return rule.category != 0 ? (rule.category & categories) != 0 : names_call(rule.name, spec, args);
  });
  return last != commands_.rend() ? last->allows : allows_other_commands_;
}

bool Selector::allows_channel(std::string_view name, bool is_pattern, kv::GlobBudget& budget) const {
  return has_all_channels() || std::ranges::any_of(channels_, [&](std::string_view glob) {
           return is_pattern ? glob == name : kv::glob_matches(glob, name, &budget);
         });
}

std::optional<Denial> Selector::check_keys(const kv::CommandSpec& spec, kv::Args args, kv::GlobBudget& budget) const {
  if (has_all_keys(kFullAccess)) return std::nullopt;
  const KeyNeeds needs = key_needs(spec, args);
  std::optional<Denial> denial;
  size_t passed = 0;
  kv::for_each_key(spec, args, [&](std::string_view key) {
    const KeyAccess needed = passed == 0 ? needs.first : needs.others;
    const auto allows = [&](const KeyPattern& pattern) {
      ++budget.steps;
      return (pattern.access & needed) == needed && kv::glob_matches(pattern.glob, key, &budget);
    };
    if (!denial && std::ranges::none_of(keys_, allows)) denial = {Denial::Kind::kKey, key, passed};
    ++passed;
  });
  if (denial || has_all_keys(kReading)) return denial;
  if (spec.is(kv::kReturnsAnyValue)) return Denial{Denial::Kind::kKey, "*"};
  if (spec.traits.find_lookup == nullptr) return std::nullopt;
  if (const std::string_view option = spec.traits.find_lookup(args); !option.empty())
    return Denial{Denial::Kind::kSortOption, option};
  return std::nullopt;
}

std::optional<Denial> Selector::check(const kv::CommandSpec& spec, kv::Args args, uint8_t database,
                                      kv::GlobBudget& budget) const {
  if (databases_ && (needed_databases(spec, args, database) & ~*databases_).any())
    return Denial{Denial::Kind::kDatabase, spec.name};
  if (!allows_command(spec, args)) return Denial{Denial::Kind::kCommand, spec.name};
  if (spec.group != "pubsub") return check_keys(spec, args, budget);
  const kv::Args channels = needed_channels(spec, args);
  for (size_t i = 0; i < channels.size(); ++i)
    if (!allows_channel(channels[i], spec.traits.channels == kv::ChannelUse::kSubscribesToPatterns, budget))
      return Denial{Denial::Kind::kChannel, channels[i], i};
  return std::nullopt;
}

std::string Selector::commands_text() const {
  std::string line = allows_other_commands_ ? "+@all" : "-@all";
  for (const CommandRule& rule : commands_) append_rule(line, rule.allows ? "+" : "-", rule.name);
  return line;
}

std::string Selector::keys_text() const {
  constexpr std::string_view kPrefixOfAccess[] = {"", "%R~", "%W~", "~"};
  std::string line;
  for (const KeyPattern& pattern : keys_) append_rule(line, kPrefixOfAccess[pattern.access], pattern.glob);
  return line;
}

std::string Selector::channels_text() const {
  std::string line;
  for (const std::string& glob : channels_) append_rule(line, "&", glob);
  return line;
}

std::string Selector::databases_text() const {
  if (!databases_) return {};
  std::string list;
  for (size_t number = 0; number < limits::kMaxDatabases; ++number)
    if (databases_->test(number)) list += (list.empty() ? "db=" : ",") + std::to_string(number);
  return list.empty() ? "resetdbs" : list;
}

std::string Selector::text() const {
  std::string line = keys_text();
  if (!has_all_channels()) append_rule(line, "resetchannels");
  append_rule(line, channels_text());
  append_rule(line, databases_text());
  append_rule(line, commands_text());
  return line;
}

}  // namespace mneme::acl
