// mneme import --follow: follows all masters of the source, and leads the operator through the switch.
//
// The switch is safe when the cluster has all writes, and the source has had none for a second, during which no
// follower had a doubt. SIGINT or SIGTERM then finishes the import. At any other time they only interrupt it, and the
// same command continues.
#pragma once

#include "cmd/store/import/job.h"
#include "cmd/store/import/source.h"
#include "cmd/store/import/users.h"

namespace mneme::cmd::importing {

struct FollowHooks {
  std::function<void(std::string_view sentence)> tell;
  std::function<void()> after_last_write;  // until then, a DEL of the source could remove what a client has written
};

// Returns once the import is finished; `source` then names a present master. kClosed: it was interrupted. Suspends.
Result<void> follow_source(const Job& job, Source& source, const SourceState& state, UserCopier& users,
                           const FollowHooks& hooks);

// Lets the keys expire again (held_times.h), and removes the markers. May be repeated. Suspends.
Result<void> finish_import(
    const Job& job, const std::function<void()>& after_last_write = [] {});
// The same for the import of another process. Adds what the markers know of missing data to the account.
Result<void> finish_interrupted_import(const Job& job);

}  // namespace mneme::cmd::importing
