// Recognises a refusal (refusal.h) by its error message, for clients and for the replies that sessions keep. No other
// code of a node looks for a refusal in a text.
#pragma once

#include <string>
#include <string_view>

#include "core/kv/replies/refusal.h"
#include "core/kv/replies/unit_replies.h"
#include "core/store/rules.h"

namespace mneme::kv {

// Returns the refusal whose error message equals the whole reply, if any.
[[nodiscard]] Refusal refusal_in_reply(std::string_view reply);

// For the reply of a script that was executed. Inserts "ERR script: " before an error that would make a client repeat
// the script's writes (docs/store/GUARANTEES.md).
void mark_script_error(std::string& reply);

// Returns the bytes of KeptReplies (session.h): each reply with a 4-byte length in front. If scripts have returned
// exactly the error messages of refusals, an empty reply follows to tell them apart. Returns an empty string if the
// replies exceed `max_bytes`.
[[nodiscard]] std::string encode_for_session(const UnitReplies& replies, const Rules& rules, size_t max_bytes);
// Returns the refusal of the whole unit that a result of encode_for_session() stands for, if any.
[[nodiscard]] Refusal refusal_in_session(std::string_view kept);

}  // namespace mneme::kv
