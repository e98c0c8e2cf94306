// mneme import --follow: follows all masters of the source, and leads the operator through the switch.
//
// The switch is safe when the cluster has all writes, and the source has had none for a second. SIGINT or SIGTERM then
// finishes the import. At any other time they only interrupt it, and the same command continues.
#pragma once

#include "cmd/store/import/job.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

struct FollowHooks {
  std::function<Result<void>()> after_copy;
  std::function<void(std::string_view sentence)> tell;
  std::function<void()> after_last_write;  // until then, a DEL of the source could remove what a client has written
};

// Returns once the import is finished. kClosed: it was interrupted. Suspends.
Result<void> follow_source(const Job& job, const Source& source, const SourceState& state, const FollowHooks& hooks);

// Lets the keys expire again (held_times.h), and removes the markers. May be repeated. Suspends.
Result<void> finish_import(
    Target& target, const std::function<void()>& after_last_write = [] {});

}  // namespace mneme::cmd::importing
