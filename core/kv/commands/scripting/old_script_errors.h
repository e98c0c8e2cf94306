// The errors that scripts get without Rules::valkey_scripts. Only old logs and clusters under an upgrade need them.
//
// A script can store an error's text. So a newer command must fail exactly as on the replicas that do not know it.
#pragma once

#include "core/base/rules.h"
#include "core/kv/command.h"

namespace mneme::kv {

inline constexpr std::string_view kUnknownInScript = "ERR Unknown Redis command called from script";
inline constexpr std::string_view kWrongArityInScript = "ERR Wrong number of args calling Redis command from script";

// The error for a command that later versions treat otherwise; empty: there is none.
[[nodiscard]] std::string_view old_script_error(Args args, const Rules& rules);

}  // namespace mneme::kv
