// Reads what is left of a log, and changes no file. For tools; a node uses Log::open().
#pragma once

#include <string>
#include <vector>

#include "core/wal/log.h"

namespace mneme::wal {

struct SalvagedLog {
  std::vector<GroupState> groups;  // by id
  // A sentence about the first damaged frame or missing segment; empty: there is none. Otherwise the groups lack the
  // entries from there on, and are suspect.
  std::string damage;
};

// Errors: as for Log::open(), but damage is one only if the log is missing or contradicts itself. Suspends.
Result<SalvagedLog> salvage_log(Env env, Identity identity, const std::string& directory);

}  // namespace mneme::wal
