// Copies the keys that one master has at one moment. The import asks for them as a new replica does, and takes no
// writes.
#pragma once

#include "cmd/store/import/copier.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

// Returns why the master gives no snapshot that the import can read, or nullopt after a complete copy. In the first
// case the cluster may have got some keys, but the account is unchanged. Only failures of the cluster are returned as
// errors. Suspends.
Result<std::optional<std::string>> copy_snapshot(const Job& job, const Source& source, const env::Address& master,
                                                 Copier& copier);

}  // namespace mneme::cmd::importing
