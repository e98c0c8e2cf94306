// mneme import --verify: compares each key of the source with that of the target, and counts the target's other keys.
//
// Values are compared by a digest that no encoding changes, and by the times of their fields and pending entries.
// Like Redis's own replication, the comparison leaves out idle consumers, and how many entries a group has read.
#pragma once

#include "cmd/store/import/job.h"

namespace mneme::cmd::importing {

// Writes nothing. The result is in the account. Suspends.
Result<void> compare_keys(const Job& job, const Job::ReadPages& read, std::optional<uint32_t> only_database);
// The same for the code of the source's libraries of functions.
Result<void> compare_libraries(const Job& job, const std::vector<std::string>& libraries);
// Returns the code of each library in a reply to FUNCTION DUMP. Fails with kCorrupt.
Result<std::vector<std::string>> libraries_in(std::string_view payload);

}  // namespace mneme::cmd::importing
