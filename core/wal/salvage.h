// Reads what is left of a log, and changes no file. For tools; a node uses Log::open().
#pragma once

#include <string>
#include <vector>

#include "core/wal/log.h"

namespace mneme::wal {

struct SalvagedLog {
  std::vector<GroupState> groups;  // Sorted by id.
  // A message about the first damaged frame or missing segment, or empty if there is none. With damage, the groups lack
  // the entries from there on, and are suspect.
  std::string damage;
};

// Fails like Log::open(), but damage is an error only if the log is missing or contradicts itself. Suspends.
Result<SalvagedLog> salvage_log(Env env, Identity identity, const std::string& directory);

}  // namespace mneme::wal
