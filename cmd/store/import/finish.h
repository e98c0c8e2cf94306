// Ends an import that has replayed writes: gives the keys their true times, lets clients write, and removes the markers
// (replica/marker.h). Until then the cluster is read-only (core/service/clients/open_import.h). All functions suspend.
#pragma once

#include "cmd/store/import/job.h"

namespace mneme::cmd::importing {

// For the import of this process.
Result<void> finish_import(const Job& job);
// For that of another process, also of an older release. Adds what is known of missing data to the account.
// kNotFound: the cluster has no unfinished import.
Result<void> finish_interrupted_import(const Job& job);
// Takes the positions out of the markers, because the cluster may lack any keys.
Result<void> forbid_continuing(Target& target);

}  // namespace mneme::cmd::importing
