// mneme import --verify: compares each key of the source with that of the target, and counts the target's other keys.
//
// Values are compared by a digest that no encoding changes. It leaves out idle consumers, the times of pending entries,
// and how many entries a group has read, which servers estimate differently. A field only has an expiry or none.
#pragma once

#include "cmd/store/import/job.h"

namespace mneme::cmd::importing {

// Writes nothing. The result is in the account. Suspends.
Result<void> compare_keys(const Job& job, const Job::ReadPages& read, std::optional<uint32_t> only_database);

}  // namespace mneme::cmd::importing
