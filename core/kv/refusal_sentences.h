// The adapter for all who know a refusal (refusal.h) only by its sentence: clients, peers without
// Rules::typed_refusals, and the replies that sessions keep. No other code of a node looks for a refusal in a text.
#pragma once

#include <string>
#include <string_view>

#include "core/base/rules.h"
#include "core/kv/refusal.h"
#include "core/kv/unit_replies.h"

namespace mneme::kv {

// The reason with which a leader answers a forwarded batch that has a command of a later release.
inline constexpr std::string_view kUnknownToLeader = "this node does not know one of the commands";

// For the reply of an older peer. Only a whole sentence counts.
[[nodiscard]] Refusal refusal_in_reply(std::string_view reply);

// For the reply of a script that was executed. Inserts "ERR script: " before an error that would make a client repeat
// the script's writes (docs/reference/LIMITS.md), or that an older peer would take for a refusal.
void mark_script_error(std::string& reply, const Rules& rules);

// The bytes of KeptReplies (session.h): each reply with a 4-byte length in front. If scripts have returned the very
// sentences of refusals, an empty reply follows. Empty: the replies exceed `most_bytes`.
[[nodiscard]] std::string encode_for_session(const UnitReplies& replies, const Rules& rules, size_t most_bytes);
// The refusal of the whole unit that such bytes stand for, if any.
[[nodiscard]] Refusal refusal_in_session(std::string_view kept);

}  // namespace mneme::kv
