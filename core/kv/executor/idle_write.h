// A write is *idle* if it changes nothing, as RPOP of an empty list or SET NX of a lock that is taken. It then needs no
// log entry and no sync: a replica answers it like a read, by calling its function on the applied state.
//
// Only the existence of keys decides that. A write that adds no data is idle if none of its keys exists; the row of any
// other may name a condition (CommandTraits::find_idleness).
#pragma once

#include "core/kv/rows/command.h"

namespace mneme::kv {

struct Reading;

// True if the command is a write that is idle in some state of the keys.
[[nodiscard]] bool may_be_idle(const CommandSpec& spec, Args args);
// If the write is idle, appends its reply and returns true. The reply is valid only if no key was missed.
[[nodiscard]] bool answer_if_idle(const CommandSpec& spec, Args args, Reading& reading, std::string& out);

}  // namespace mneme::kv
