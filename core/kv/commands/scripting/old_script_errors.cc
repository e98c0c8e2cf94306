#include "core/kv/commands/scripting/old_script_errors.h"

#include <algorithm>

#include "core/base/text.h"
#include "core/kv/errors.h"

namespace mneme::kv {

std::string_view old_script_error(Args args, const Rules& rules) {
  const auto is_any = [&](std::initializer_list<std::string_view> names) {
    return std::ranges::any_of(names, [&](std::string_view name) { return equals_ignoring_case(args[0], name); });
  };
  const CommandSpec* spec = store_commands().find(args[0]);
  if (spec != nullptr && spec->is(kVersion3) && !rules.users) return kUnknownInScript;
  if (spec != nullptr && spec->group == "geo")
    return "ERR there are no geo commands; compute geohashes in the client, and keep them in a sorted set";
  if (is_any({"fcall", "fcall_ro"})) return "ERR there are no functions; use EVAL, or SCRIPT LOAD and EVALSHA";
  if (is_any({"waitaof"}))
    return "ERR waiting for replicas is not supported: every acknowledged write is already durable on a majority";
  if (is_any({"function"})) return kNotFromScript;
  if (is_any({"zrank", "zrevrank"}) && args.size() > 3) return kWrongArityInScript;
  const bool shows_script = is_any({"script"}) && args.size() > 1 && equals_ignoring_case(args[1], "show");
  const bool is_new = shows_script || is_any({"psync", "sync", "replconf"}) || (spec != nullptr && spec->is(kVersion4));
  return is_new ? kUnknownInScript : std::string_view();
}

}  // namespace mneme::kv
