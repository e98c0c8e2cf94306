// The steps of `mneme import`: checks both sides, copies, and looks whether the source has changed meanwhile.
#pragma once

#include "cmd/store/import/copier.h"

namespace mneme::cmd::importing {

inline constexpr size_t kMaxListedRefusals = 1000;

struct ImportOptions {
  std::optional<uint32_t> database;  // nothing: all
  bool replaces = false;             // the target may have keys
};

struct ImportReport {
  Account account;
  size_t masters = 0;
  std::vector<RefusedKey> refused;         // the first kMaxListedRefusals
  std::optional<uint64_t> source_changes;  // nothing: unknown
};

// Prints progress and warnings, and each refused key. kInvalid: the command line must change. Suspends.
Result<ImportReport> import_keys(fiber::Scheduler& scheduler, env::Clock& clock, const Source& source, Target& target,
                                 const ImportOptions& options);

}  // namespace mneme::cmd::importing
