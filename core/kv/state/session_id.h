// A session id is the log index of its opening, followed by the command's position in the batch or, after mneme.open
// (internal.h), by its owner. So any node can tell whose replies a session keeps.
#pragma once

#include "core/store/ids.h"

namespace mneme::kv {

inline constexpr unsigned kSessionPositionBits = 20;                                  // the lower bits
inline constexpr uint64_t kOwnedSession = uint64_t{1} << (kSessionPositionBits - 1);  // set in owners, not in positions

// Set from cluster version 6 on. Before, a numbered MSET or DEL was cut into one part for each slot. Its retry must be
// cut in the same way to find its replies, also after the version has risen, so the session decides.
inline constexpr uint64_t kUncutSession = uint64_t{1} << 52;

constexpr SessionId first_session_at(LogIndex index, bool is_uncut) {
  return SessionId(index.value << kSessionPositionBits | (is_uncut ? kUncutSession : 0));
}
constexpr LogIndex opening_of(SessionId id) { return LogIndex((id.value & ~kUncutSession) >> kSessionPositionBits); }
constexpr bool cuts_commands(SessionId id) { return (id.value & kUncutSession) == 0; }

// `created` is the field of shard::StoredUser. It is 0 for the user `default`, which is owner 0.
constexpr uint64_t session_owner_for(uint64_t created) {
  return created == 0 ? 0 : kOwnedSession | created % kOwnedSession;
}
constexpr uint64_t owner_of(SessionId id) {
  return (id.value & kOwnedSession) == 0 ? 0 : id.value % (2 * kOwnedSession);
}

}  // namespace mneme::kv
