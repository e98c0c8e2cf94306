// COMMAND and its sub-commands, which describe all commands in the reply formats of Redis 7.0.
#include <bit>
#include <map>

#include "core/kv/commands/replying.h"
#include "core/kv/replies/errors.h"
#include "core/kv/rows/acl_categories.h"
#include "core/protocol/reply.h"
#include "core/service/admin/commands.h"
#include "core/service/pattern_budget.h"

namespace mneme::node {

using namespace kv;

namespace {

using namespace protocol;

struct FlagName {
  RedisFlag flag;
  std::string_view name;
};
constexpr FlagName kFlagNames[] = {
    {kWrite, "write"},       {kRead, "readonly"},     {kDenyOom, "denyoom"}, {kAdmin, "admin"},
    {kNoScript, "noscript"}, {kBlocking, "blocking"}, {kLoading, "loading"}, {kStale, "stale"},
    {kFast, "fast"},         {kNoMulti, "no_multi"},  {kNoAuth, "no_auth"},
};

// Clients must ask COMMAND GETKEYS for the keys of such a command, or use its key specifications.
bool has_movable_keys(const CommandSpec& spec) {
  return spec.is(kNumKeys) || spec.traits.find_keys != nullptr || spec.traits.find_lookup != nullptr;
}

// The keys that every call of a command has at the same positions; all 0: none.
struct FixedKeys {
  int64_t first = 0;
  int64_t last = 0;
  int64_t step = 0;
};

FixedKeys fixed_keys(const CommandSpec& spec) {
  if (!has_movable_keys(spec)) return {spec.first_key, spec.last_key, spec.key_step};
  const bool begins_with_key = spec.is(kNumKeys) ? spec.first_key < spec.last_key : spec.group != "stream";
  return begins_with_key ? FixedKeys{1, 1, 1} : FixedKeys{};
}

// An array, where Redis sends a set. Clients read both in the same way.
void put_words(std::string& out, const std::vector<std::string_view>& words) {
  put_array(out, words.size());
  for (const std::string_view word : words) put_simple(out, word);
}

void put_flags(std::string& out, const CommandSpec& spec) {
  std::vector<std::string_view> words;
  if (spec.group == "pubsub" && !spec.is(kContainer)) words.emplace_back("pubsub");
  for (const FlagName& f : kFlagNames)
    if (spec.is(f.flag)) words.push_back(f.name);
  if (has_movable_keys(spec)) words.emplace_back("movablekeys");
  put_words(out, words);
}

void put_categories(std::string& out, const CommandSpec& spec) {
  const acl::Categories categories = acl::categories_of(spec);
  put_array(out, std::popcount(categories));
  for (size_t i = 0; i < acl::kCategoryNames.size(); ++i)
    if ((categories >> i & 1) != 0) put_simple(out, fmt::format("@{}", acl::kCategoryNames[i]));
}

// One of the two steps of a key specification: where the search for keys begins, and how it finds them from there.
struct KeySearch {
  std::string_view type = "unknown";
  std::vector<std::pair<std::string_view, int64_t>> numbers;
};

void put_key_search(std::string& out, std::string_view name, const KeySearch& search) {
  put_bulk(out, name);
  put_map(out, 2);
  put_bulk(out, "type");
  put_bulk(out, search.type);
  put_bulk(out, "spec");
  put_map(out, search.numbers.size());
  for (const auto& [field, number] : search.numbers) {
    put_bulk(out, field);
    put_integer(out, number);
  }
}

void put_key_spec(std::string& out, const CommandSpec& spec, const KeySearch& begin, const KeySearch& find) {
  put_map(out, 3);
  put_bulk(out, "flags");
  put_words(out, {spec.is(kWrite) ? "RW" : "RO", spec.is(kWrite) ? "update" : "access"});
  put_key_search(out, "begin_search", begin);
  put_key_search(out, "find_keys", find);
}

void put_key_specs(std::string& out, const CommandSpec& spec) {
  const FixedKeys fixed = fixed_keys(spec);
  put_array(out, (fixed.first != 0 ? 1 : 0) + (has_movable_keys(spec) ? 1 : 0));
  if (fixed.first != 0) {
    const int64_t last = fixed.last < 0 ? fixed.last : fixed.last - fixed.first;  // relative to the first key
    put_key_spec(out, spec, {"index", {{"index", fixed.first}}},
                 {"range", {{"lastkey", last}, {"keystep", fixed.step}, {"limit", 0}}});
  }
  if (spec.is(kNumKeys))
    put_key_spec(out, spec, {"index", {{"index", spec.last_key}}},
                 {"keynum", {{"keynumidx", 0}, {"firstkey", 1}, {"keystep", spec.key_step}}});
  else if (has_movable_keys(spec))
    put_key_spec(out, spec, {}, {});
}

bool is_subcommand(const CommandSpec& spec) { return spec.name.find('|') != std::string_view::npos; }

bool is_top_level(const CommandSpec& spec) { return !is_subcommand(spec) && !spec.is(kInternal); }

const CommandSpec* find_public(std::string_view name) {
  const CommandSpec* spec = commands().find(name);
  return spec != nullptr && !spec->is(kInternal) ? spec : nullptr;
}

bool is_subcommand_of(const CommandSpec& spec, const CommandSpec& container) {
  return spec.name.size() > container.name.size() && spec.name.starts_with(container.name) &&
         spec.name[container.name.size()] == '|';
}

template <class Fn>
void for_each_subcommand(const CommandSpec& container, Fn fn) {
  if (!container.is(kContainer)) return;
  for (const CommandSpec* spec : commands().all()) {
    if (is_subcommand_of(*spec, container)) fn(*spec);
  }
}

size_t subcommand_count(const CommandSpec& container) {
  size_t count = 0;
  for_each_subcommand(container, [&](const CommandSpec&) { ++count; });
  return count;
}

size_t top_level_count() {
  size_t count = 0;
  for (const CommandSpec* spec : commands().all()) count += is_top_level(*spec);
  return count;
}

void put_info(std::string& out, const CommandSpec& spec) {
  put_array(out, 10);
  put_bulk(out, spec.name);
  put_integer(out, spec.arity);
  put_flags(out, spec);
  const FixedKeys fixed = fixed_keys(spec);
  put_integer(out, fixed.first);
  put_integer(out, fixed.last);
  put_integer(out, fixed.step);
  put_categories(out, spec);
  put_array(out, 0);  // tips
  put_key_specs(out, spec);
  put_array(out, subcommand_count(spec));
  for_each_subcommand(spec, [&](const CommandSpec& sub) { put_info(out, sub); });
}

void put_docs(std::string& out, const CommandSpec& spec) {
  size_t subcommands = subcommand_count(spec);
  put_bulk(out, spec.name);
  put_map(out, subcommands == 0 ? 3 : 4);
  put_bulk(out, "summary");
  put_bulk(out, spec.summary);
  put_bulk(out, "since");
  put_bulk(out, spec.since);
  put_bulk(out, "group");
  put_bulk(out, spec.group == "mneme" ? "module" : spec.group);  // redis-cli accepts only its own list of groups
  if (subcommands == 0) return;
  put_bulk(out, "subcommands");
  put_map(out, subcommands);
  for_each_subcommand(spec, [&](const CommandSpec& sub) { put_docs(out, sub); });
}

// Appends describe(spec) for each name, or `unknown`. A name may occur thousands of times, so each command is described
// once, and the reply is built only if its size is allowed.
void put_named(const Server& server, Args names, void (*describe)(std::string&, const CommandSpec&),
               std::string_view unknown, std::string& out) {
  std::map<std::string_view, std::string> texts;
  std::vector<std::string_view> parts;
  size_t bytes = 0;
  for (const std::string_view name : names) {
    const CommandSpec* spec = find_public(name);
    if (spec != nullptr && !texts.contains(spec->name)) describe(texts[spec->name], *spec);
    bytes += parts.emplace_back(spec != nullptr ? texts[spec->name] : unknown).size();
  }
  if (bytes > server.local.env.tuning.reply_bytes) {
    out.clear();
    return put_error(out, kReplyTooLong);
  }
  out.reserve(out.size() + bytes);
  for (const std::string_view part : parts) out += part;
}

void command_docs(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (args.size() == 2) {
    put_map(out, top_level_count());
    for (const CommandSpec* spec : commands().all()) {
      if (is_top_level(*spec)) put_docs(out, *spec);
    }
    return;
  }
  size_t known = 0;
  for (std::string_view name : args.subspan(2)) known += find_public(name) != nullptr;
  put_map(out, known);
  put_named(server, args.subspan(2), put_docs, "", out);
}

void command(Server& /*server*/, Client& /*client*/, Args /*args*/, std::string& out) {
  put_array(out, top_level_count());
  for (const CommandSpec* spec : commands().all()) {
    if (is_top_level(*spec)) put_info(out, *spec);
  }
}

void command_info(Server& server, Client& client, Args args, std::string& out) {
  if (args.size() == 2) return command(server, client, args, out);
  const Args names = args.subspan(2);
  put_array(out, names.size());
  put_named(server, names, put_info, "_\r\n", out);
}

// Valkey's flags for a key, as far as the command's row tells them.
std::vector<std::string_view> key_flags(const CommandSpec& spec, acl::KeyNeeds needs, bool is_first) {
  const acl::KeyAccess access = is_first ? needs.first : needs.others;
  if (access == 0) return {"RO"};
  if (access == acl::kReading) return {"RO", "access"};
  const bool removes = !spec.is(kDenyOom) || (is_first && needs.others == acl::kWriting);
  if (access == acl::kFullAccess) return {"RW", "access", removes ? "delete" : "update"};
  if (!spec.is(kDenyOom)) return {"RW", spec.is(kMayExpire) ? "update" : "delete"};
  if (spec.group == "string" || needs.first == acl::kReading || needs.others == acl::kReading) return {"OW", "update"};
  return {"RW", "insert"};
}

template <bool with_flags>
void command_getkeys(Server& /*server*/, Client& /*client*/, Args args, std::string& out) {
  const Args command = args.subspan(2);
  std::string ignored;
  const CommandSpec* spec = find_public(command[0]);
  if (spec == nullptr) return put_error(out, "ERR Invalid command specified");
  if (const CommandSpec* checked = commands().check(command, ignored)) {
    spec = checked;
  } else {
    return put_error(out, "ERR Invalid number of arguments specified for command");
  }
  if (spec->first_key == 0) return put_error(out, "ERR The command has no key arguments");
  size_t count = 0;
  for_each_key(*spec, command, [&](std::string_view) { ++count; });
  if (count == 0 && !spec->is(kScript)) return put_error(out, "ERR Invalid arguments specified for command");
  put_array(out, count);
  const acl::KeyNeeds needs = acl::key_needs(*spec, command);
  bool is_first = true;
  for_each_key(*spec, command, [&](std::string_view key) {
    if (with_flags) put_array(out, 2);
    put_bulk(out, key);
    if (with_flags) put_words(out, key_flags(*spec, needs, std::exchange(is_first, false)));
  });
}

// COMMAND LIST [FILTERBY PATTERN glob | FILTERBY ACLCAT category | FILTERBY MODULE name]
void command_list(Server& server, Client& client, Args args, std::string& out) {
  const auto has_filter = [&](std::string_view name) {
    return args.size() == 5 && equals_ignoring_case(args[2], "filterby") && equals_ignoring_case(args[3], name);
  };
  if (has_filter("module")) return put_array(out, 0);
  if (args.size() != 2 && !has_filter("pattern") && !has_filter("aclcat")) return put_error(out, kSyntaxError);
  const std::string_view pattern = has_filter("pattern") ? args[4] : "*";
  const acl::Categories categories = has_filter("aclcat") ? acl::find_category(args[4]) : ~acl::Categories();
  PatternBudget budget(server.local.env.tuning, client.pattern_steps);
  std::vector<std::string_view> names;
  for (const CommandSpec* spec : commands().all())
    if (!spec->is(kInternal) && budget.matches(pattern, spec->name) && (acl::categories_of(*spec) & categories) != 0)
      names.push_back(spec->name);
  if (budget.is_spent()) return put_error(out, budget.error());
  put_array(out, names.size());
  for (const std::string_view name : names) put_bulk(out, name);
}

void command_count(Server& /*server*/, Client& /*client*/, Args /*args*/, std::string& out) {
  put_integer(out, static_cast<int64_t>(top_level_count()));
}

void help_of_container(Server&, Client&, kv::Args args, std::string& out) {
  kv::put_subcommands(out, commands(), args[0]);
}

}  // namespace

std::span<const CommandSpec> command_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"command", -1, kAnywhere | kContainer, 0, 0, 0, "server", "2.8.13", "Describes all commands", command, {.subject = acl::categories({"connection"})}},
    {"acl|help", 2, kAnywhere | kAfterEarlier, 0, 0, 0, "server", "6.0.0", "Lists the sub-commands", help_of_container},
    {"client|help", 2, kAnywhere, 0, 0, 0, "connection", "5.0.0", "Lists the sub-commands", help_of_container},
    {"cluster|help", 2, kAnywhere, 0, 0, 0, "cluster", "5.0.0", "Lists the sub-commands", help_of_container},
    {"command|help", 2, kAnywhere, 0, 0, 0, "server", "5.0.0", "Lists the sub-commands", help_of_container, {.subject = acl::categories({"connection"})}},
    {"commandlog|help", 2, kAnywhere | kAfterEarlier, 0, 0, 0, "server", "8.1.0", "Lists the sub-commands", help_of_container},
    {"config|help", 2, kAnywhere, 0, 0, 0, "server", "5.0.0", "Lists the sub-commands", help_of_container},
    {"function|help", 2, kAnywhere, 0, 0, 0, "scripting", "7.0.0", "Lists the sub-commands", help_of_container},
    {"latency|help", 2, kAnywhere | kAfterEarlier, 0, 0, 0, "server", "2.8.13", "Lists the sub-commands", help_of_container},
    {"module|help", 2, kAnywhere, 0, 0, 0, "server", "5.0.0", "Lists the sub-commands", help_of_container},
    {"memory|help", 2, kAnywhere, 0, 0, 0, "server", "4.0.0", "Lists the sub-commands", help_of_container},
    {"mneme.backup|help", 2, kAnywhere, 0, 0, 0, "mneme", "0.2.0", "Lists the sub-commands", help_of_container},
    {"slowlog|help", 2, kAnywhere | kAfterEarlier, 0, 0, 0, "server", "6.2.0", "Lists the sub-commands", help_of_container},
    {"mneme.import|help", 2, kAnywhere, 0, 0, 0, "mneme", "0.3.0", "Lists the sub-commands", help_of_container},
    {"mneme.reshard|help", 2, kAnywhere, 0, 0, 0, "mneme", "0.3.0", "Lists the sub-commands", help_of_container},
    {"mneme.restore|help", 2, kAnywhere, 0, 0, 0, "mneme", "0.2.0", "Lists the sub-commands", help_of_container},
    {"pubsub|help", 2, kAnywhere | kAfterEarlier, 0, 0, 0, "pubsub", "6.2.0", "Lists the sub-commands", help_of_container, {.subject = acl::categories({})}},
    {"script|help", 2, kAnywhere, 0, 0, 0, "scripting", "5.0.0", "Lists the sub-commands", help_of_container},
    {"sentinel|help", 2, kAnywhere, 0, 0, 0, "connection", "6.2.0", "Lists the sub-commands", help_of_container},
    {"session|help", 2, kAnywhere, 0, 0, 0, "mneme", "0.2.0", "Lists the sub-commands", help_of_container, {.subject = acl::categories({"connection"})}},
    {"command|count", 2, kAnywhere, 0, 0, 0, "server", "2.8.13", "Counts the commands", command_count, {.subject = acl::categories({"connection"})}},
    {"command|docs", -2, kAnywhere, 0, 0, 0, "server", "7.0.0", "Says what commands are for", command_docs, {.subject = acl::categories({"connection"})}},
    {"command|getkeys", -3, kAnywhere, 0, 0, 0, "server", "2.8.13", "Picks the keys out of a command", command_getkeys<false>, {.subject = acl::categories({"connection"})}},
    {"command|getkeysandflags", -3, kAnywhere, 0, 0, 0, "server", "7.0.0", "The same, with the access to each key", command_getkeys<true>, {.subject = acl::categories({"connection"})}},
    {"command|info", -2, kAnywhere, 0, 0, 0, "server", "2.8.13", "Describes the named commands", command_info, {.subject = acl::categories({"connection"})}},
    {"command|list", -2, kAnywhere, 0, 0, 0, "server", "7.0.0", "Lists the names of commands", command_list, {.subject = acl::categories({"connection"})}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
