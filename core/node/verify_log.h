// The part of verify_directory() (verify.h) that checks the write-ahead log.
//
// It is stricter than recovery, which accepts a damaged second copy of a header, of an anchor or of state records.
#pragma once

#include <optional>

#include "core/cluster/identity.h"
#include "core/node/verify.h"
#include "core/wal/table.h"

namespace mneme::node {

inline constexpr const char* kLogDirectory = "wal";

// Returns the state of the groups without their entries, or nullopt if the log is too damaged for that. Suspends.
std::optional<wal::Table> verify_log(env::Disk& disk, const Identity& identity, const VerifyListener& listener,
                                     VerifiedCounts& counts);

}  // namespace mneme::node
