// For those who know a refusal (refusal.h) only by its sentence: clients, and the replies that sessions keep. No other
// code of a node looks for a refusal in a text.
#pragma once

#include <string>
#include <string_view>

#include "core/kv/refusal.h"
#include "core/kv/unit_replies.h"
#include "core/store/rules.h"

namespace mneme::kv {

// Only a whole sentence counts.
[[nodiscard]] Refusal refusal_in_reply(std::string_view reply);

// For the reply of a script that was executed. Inserts "ERR script: " before an error that would make a client repeat
// the script's writes (docs/store/GUARANTEES.md).
void mark_script_error(std::string& reply);

// The bytes of KeptReplies (session.h): each reply with a 4-byte length in front. If scripts have returned the very
// sentences of refusals, an empty reply follows. Empty: the replies exceed `max_bytes`.
[[nodiscard]] std::string encode_for_session(const UnitReplies& replies, const Rules& rules, size_t max_bytes);
// The refusal of the whole unit that such bytes stand for, if any.
[[nodiscard]] Refusal refusal_in_session(std::string_view kept);

}  // namespace mneme::kv
