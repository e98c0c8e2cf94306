// Ends an import that has replayed writes: gives the keys their true times, lets clients write, and removes the markers
// (replica/marker.h). Until then the cluster is read-only (core/service/clients/open_import.h). All functions suspend.
#pragma once

#include "cmd/store/import/job.h"

namespace mneme::cmd::importing {

// Finishes the import of this process.
Result<void> finish_import(const Job& job);
// Finishes the import of another process, which may be of an older release. Adds what is known of missing data to the
// account. Fails with kNotFound if the cluster has no unfinished import.
Result<void> finish_interrupted_import(const Job& job);
// Removes the positions from the markers, because any key may be missing in the cluster.
Result<void> forbid_continuing(Target& target);

}  // namespace mneme::cmd::importing
