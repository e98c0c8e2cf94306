// One set of allowed commands, keys and channels, built from the rules of ACL SETUSER. A new selector allows nothing.
//
//   +get  -@admin  +config|get  +select|0  allcommands  nocommands    the last rule that matches a command decides
//   ~app:*  %R~shared:*  %W~log:*  allkeys  resetkeys                 one pattern must give all access that a key needs
//   &news.*  allchannels  resetchannels
//   db=0,5  alldbs  resetdbs                                          the last rule decides; at first, all are allowed
//
// Rules stay names and are not expanded to commands. So they mean the same in every table of commands, and a category
// includes the commands of later releases.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/kv/rows/acl_categories.h"
#include "core/kv/rows/acl_needs.h"
#include "core/kv/rows/command.h"

namespace mneme::acl {

inline constexpr std::string_view kRuleSyntaxError = "Syntax error";

// Whether `text` has white space or a NUL, so that it cannot be a word in a line of rules.
[[nodiscard]] bool has_separator(std::string_view text);

struct Denial {
  enum class Kind : uint8_t { kDatabase, kCommand, kKey, kSortOption, kChannel };  // in the order of the checks

  Kind kind;
  std::string_view object;  // the command's name, or the key, option or channel
  size_t passed = 0;        // The number of allowed keys or channels before the denied one.
};

class Selector {
 public:
  // Fails with kInvalid and Redis's error message. Rules may name only commands in `known`, or any if it is null.
  Result<void> apply(std::string_view rule, const kv::CommandTable* known);

  // `args` passed check(). A pattern matches nothing once `budget` is spent.
  std::optional<Denial> check(const kv::CommandSpec& spec, kv::Args args, uint8_t database,
                              kv::GlobBudget& budget) const;
  // A pattern of PSUBSCRIBE must equal an allowed one.
  bool allows_channel(std::string_view name, bool is_pattern, kv::GlobBudget& budget) const;
  bool allows_reading(std::string_view key, std::optional<uint8_t> database, kv::GlobBudget& budget) const;
  bool allows_everything() const;

  // text() returns the rules that turn a new selector into this one. The other functions return parts of that text.
  std::string text() const;
  std::string commands_text() const;
  std::string keys_text() const;
  std::string channels_text() const;
  // Empty if all databases are allowed, because earlier releases know no such rule.
  std::string databases_text() const;

  bool operator==(const Selector&) const = default;

 private:
  struct CommandRule {
    bool allows;
    std::string name;     // in lower case: "get", "@read", "config|get" or "select|0"
    Categories category;  // 0 if the rule names a command.
    bool operator==(const CommandRule&) const = default;
  };
  struct KeyPattern {
    std::string glob;
    KeyAccess access;
    bool operator==(const KeyPattern&) const = default;
  };

  Result<void> add_command_rule(std::string_view rule, const kv::CommandTable* known);
  Result<void> add_key_pattern(std::string_view rule);
  Result<void> add_channel_pattern(std::string_view glob);
  Result<void> set_databases(std::string_view list);
  bool allows_command(const kv::CommandSpec& spec, kv::Args args) const;
  std::optional<Denial> check_keys(const kv::CommandSpec& spec, kv::Args args, kv::GlobBudget& budget) const;
  bool has_all_keys(KeyAccess access) const;
  bool has_all_channels() const { return !channels_.empty() && channels_.front() == "*"; }

  bool allows_other_commands_ = false;  // Decides for commands that no rule matches.
  std::vector<CommandRule> commands_;
  std::vector<KeyPattern> keys_;        // If "*" has full access, it is the only pattern.
  std::vector<std::string> channels_;   // If "*" is present, it is the only pattern.
  std::optional<Databases> databases_;  // Unset if all databases are allowed.
};

}  // namespace mneme::acl
