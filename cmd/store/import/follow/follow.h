// mneme import --follow: follows all masters of the source, and leads the operator through the switch.
//
// The switch is safe when the cluster has all writes, and the source has had none for a second, during which
// Follower::doubt() was empty for all masters. SIGINT or SIGTERM then finishes the import. At any other time they only
// interrupt it, and repeating the command continues it.
#pragma once

#include "cmd/store/import/job.h"
#include "cmd/store/import/source.h"
#include "cmd/store/import/users.h"

namespace mneme::cmd::importing {

using Tell = std::function<void(std::string_view text)>;

// Returns once the import is finished; `source` then names a current master. Fails with kClosed if the import was
// interrupted. Suspends.
Result<void> follow_source(const Job& job, Source& source, const SourceState& state, UserCopier& users,
                           const Tell& tell);

}  // namespace mneme::cmd::importing
