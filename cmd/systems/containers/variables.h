// The small languages within a Compose file: variables, files of variables, and commands. All errors are kInvalid.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::cmd {

using Variables = std::map<std::string, std::string>;  // Maps names to values.
// Returns nullopt if the variable is not set.
using LookUpVariable = std::function<std::optional<std::string>(const std::string& name)>;

// Replaces $$, $NAME, ${NAME}, and ${NAME-TEXT} with one of - :- + :+ ? :? as in a shell. A variable that is not set is
// empty.
Result<std::string> with_variables(std::string_view text, const LookUpVariable& look_up);

// Parses lines such as NAME=value, `export NAME="a $B"` and NAME='text'. An error begins with "WHERE:LINE: ".
// A variable in a value is looked up with look_up(), then in earlier lines, then in `earlier`.
Result<Variables> parse_variables(std::string_view where, std::string_view text, const LookUpVariable& look_up,
                                  const Variables& earlier = {});
// The same for `format: raw`, in which a value is the rest of its line.
Variables parse_raw_variables(std::string_view text, const LookUpVariable& look_up);

struct SplitCommand {
  std::vector<std::string> words;
  std::string dropped;  // The text from the first shell operator on, such as "&& b".
};
// Splits at blanks, and removes quotes and backslashes as Compose does.
Result<SplitCommand> split_command(std::string_view line);

}  // namespace mneme::cmd
