// What a user may do: a root selector, and further ones in parentheses. One of them must allow a command as a whole.
//
//   auto permissions = TRY(Permissions::parse("~app:* +@all -@dangerous (%R~shared:* +get)"));
//   if (auto denial = permissions.check(spec, args)) put_error(out, error_for_client(*denial));
//
// The client's node checks each command. A script's commands are checked by every replica, so the script's log entry
// has the text() of the permissions (core/kv/entries/batch.h).
#pragma once

#include "core/kv/acl/selector.h"

namespace mneme::acl {

[[nodiscard]] std::vector<std::string_view> split_rules(std::string_view line);  // Splits `line` at spaces.
// Joins the words from "(a" to "b)" into one rule. Fails with kInvalid if no word closes a selector, and with kTooLarge
// if the words exceed the bounds in limits.h.
Result<std::vector<std::string>> join_selectors(kv::Args words);

class Permissions {
 public:
  static Result<Permissions> parse(std::string_view text);

  // Takes the rules of Selector::apply(), "(rules)" and "clearselectors".
  Result<void> apply(std::string_view rule, const kv::CommandTable* known);

  // Returns nothing if a selector allows the command. Otherwise returns the denial of the selector that passed the most
  // checks. Adds the cost of the check to `*work`.
  std::optional<Denial> check(const kv::CommandSpec& spec, kv::Args args, uint8_t database = 0,
                              uint64_t* work = nullptr) const;
  bool allows_channel(std::string_view name, bool is_pattern) const;
  // Checks only key patterns and databases, not commands. Without `database`, all databases must be allowed.
  bool allows_reading(std::string_view key, std::optional<uint8_t> database) const;
  bool allows_everything() const;

  std::span<const Selector> selectors() const { return selectors_; }  // The root selector is first.
  std::string text() const;
  bool operator==(const Permissions&) const = default;

 private:
  std::vector<Selector> selectors_{Selector()};
};

// The errors of Redis 7.0.
[[nodiscard]] std::string error_for_client(const Denial& denial);
[[nodiscard]] std::string error_for_script(const Denial& denial);

}  // namespace mneme::acl
