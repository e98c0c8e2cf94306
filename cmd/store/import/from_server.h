// Imports or compares the keys of a running server, or of its cluster. All functions suspend.
#pragma once

#include "cmd/store/import/job.h"
#include "cmd/store/import/report.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

// The result has only the database that the URL names, if it names one. Fails with kInvalid if the command line must
// change.
Result<SourceState> survey_source(const Source& source);
Result<void> read_all_pages(const Source& source, const SourceState& state, const TakePage& take);

// Takes a snapshot of each master (snapshot.h). After one master has refused that, it uses SCAN and DUMP.
Result<Exactness> import_keys(const Job& job, const Source& source, const SourceState& state);
// Notes the commands in the statistics of the source that Mneme lacks.
Result<void> find_missing_commands(const Source& source, const SourceState& state, Account& account);

}  // namespace mneme::cmd::importing
