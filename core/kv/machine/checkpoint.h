// Saves a state machine in sorted files, and loads it from them.
//
//   Checkpoint checkpoint = TRY(flush(machine, term, store, group, pace));   // the machine applies entries meanwhile
//   write(checkpoint.manifest());
//
//   auto machine = TRY(load(manifest, store, cache, ...));
//
// A flush is the state at exactly one log index: it writes the runs that were sealed when it began, and no later one.
// Loading reads only the sessions, scripts, locks and shard map, so it takes no longer for a large shard.
#pragma once

#include <memory>
#include <string>

#include "core/kv/machine/state_machine.h"
#include "core/kv/stored/manifest.h"
#include "core/storage/merge.h"

namespace mneme::kv {

// A state in files. The files exist as long as the object does.
struct Checkpoint {
  std::shared_ptr<const Summary> summary;
  std::shared_ptr<const storage::Version> files;

  std::string manifest() const { return encode_manifest(*summary, files->info()); }
};

// All functions suspend.

// Writes the changes that the files lack. The machine must be between two entries, and has at most one flush at a time.
// `term` is the term of its last entry. After an error (kNoSpace, kIo) nothing is lost, and a later flush writes the
// changes.
Result<Checkpoint> flush(StateMachine& machine, Term term, storage::FileStore& store, GroupId group,
                         storage::Pace& pace);

// Like flush(), but between two units of an entry, which must not continue meanwhile. Frees memory, but no manifest can
// name the files until the next flush().
Result<void> spill(Table& table, storage::FileStore& store, GroupId group, storage::Pace& pace);

// Makes one step of compaction (core/storage/merge.h), which changes Table::files() but not Table::summary(). Returns
// false if no step is needed.
Result<bool> compact(Table& table, storage::Compactor& compactor, storage::FileStore& store, GroupId group,
                     storage::Pace& pace);

// Gives `machine`, which must be new, the state of the manifest. Fails with kCorrupt if a file is damaged or missing,
// or if the state does not match its digest.
Result<void> load(StateMachine& machine, Manifest manifest, storage::FileStore& store);

}  // namespace mneme::kv
