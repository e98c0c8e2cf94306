// Writes new runs: a flush from the runs in memory, a compaction from runs in files.
//
// Compaction is tiered. When Tuning::merge_runs neighbouring runs have similar sizes, they are merged into one, so an
// entry is written again once for each fourfold growth of the data. When the files hold much more than the live data,
// because keys were overwritten or deleted or the shard was split, all runs are merged.
//
// A merge goes through the keys in steps, and each step writes one file:
//
//   before      new  a----------z      after a step   new        m----z
//               old  a----------z                     old        m----z
//                                                     out  a----l
//
// The result of each step is a valid Version. So a merge needs room for only a few files, a merge of small runs never
// waits for one of large runs, and a crash loses one step.
//
// A merge of several steps takes up to one file of room for each input, because a file goes only when all its keys are
// merged. If room is scarce, such a merge therefore has few inputs, and needs the permission of its owner.
//
//   std::optional<MergeStep> step = compactor.plan(*version, live_bytes);
//   MergedStep merged = TRY(run_step(*step, output));       // suspends; flushes may add runs meanwhile
//   version = apply_step(*version, *step, merged);
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/storage/pace.h"
#include "core/storage/version.h"

namespace mneme::storage {

// The room that the merges of a node need at least, in files of Tuning::file_bytes.
inline constexpr uint64_t kFilesOfRoom = 4;

// Where and how new files are written.
struct MergeOutput {
  FileStore& store;
  GroupId group;
  Pace& pace;
  // Keys for which this returns true are dropped. May be unset.
  std::function<bool(std::string_view key)> is_foreign = nullptr;
};

// Writes the runs in memory as one run, or returns nullopt if no entry is left. The files and their names are durable
// afterwards. Suspends.
Result<std::optional<Run>> flush(const Layers& layers, const MergeOutput& output);

struct MergeStep {
  std::vector<Run> inputs;  // neighbours, newest first
  uint64_t output_id = 0;   // The id of the run that gets the file, which is the next older run after the inputs.
  bool is_oldest = false;   // no older run can have the keys of the inputs, so tombstones are dropped
};

struct MergedStep {
  std::shared_ptr<SortedFile> file;  // Durable. Null if no entry was left.
  std::optional<std::string> rest;   // The first key that is not merged yet. Unset if the merge is complete.
};

// Suspends. Errors: those of reading (sorted_file.h), kNoSpace, kIo.
Result<MergedStep> run_step(const MergeStep& step, const MergeOutput& output);
// Returns null if the inputs are gone, because the keys were deleted or replaced meanwhile.
[[nodiscard]] std::shared_ptr<const Version> apply_step(const Version& version, const MergeStep& step,
                                                        const MergedStep& merged);

// Chooses the steps for one replica. Remembers the merges that have begun; after a restart their inputs and outputs are
// ordinary runs.
class Compactor {
 public:
  explicit Compactor(FileStore& store) : store_(store) {}

  bool is_short_of_space = false;     // less dead data is then enough for a merge of all runs
  bool drops_tombstones = false;      // asks for one merge of all runs, and is reset when that begins
  size_t affordable_runs = SIZE_MAX;  // the memory has room for the longest block of so many runs
  // Set while room is scarce. Asked before a merge of several steps begins or goes on. Must not suspend.
  std::function<bool()> may_take_room;

  // `live_bytes` is at least the entry bytes of a single run with the same keys. Returns nullopt if no merge is needed.
  std::optional<MergeStep> plan(const Version& version, uint64_t live_bytes);
  bool is_merging() const { return !merges_.empty(); }
  // The next plan() begins anew, as after a restart, and so includes the latest deletions.
  void abandon() { merges_.clear(); }
  // The entry bytes that the merges which have begun must still read.
  uint64_t debt_bytes(const Version& version) const;

 private:
  struct Merge {
    std::vector<uint64_t> input_ids;
    uint64_t output_id = 0;
  };

  bool is_merging(const Run& run) const;
  bool is_one_step(std::span<const Run> inputs) const;
  bool has_room(std::span<const Run> inputs) const;
  bool may_begin(std::span<const Run> inputs) const;
  void begin_merges(const Version& version, uint64_t live_bytes);
  void begin_merge(const Version& version, size_t first, size_t end);

  FileStore& store_;
  std::vector<Merge> merges_;
  uint64_t whole_run_id_ = 0;      // The output of the last merge of all runs.
  uint64_t whole_live_bytes_ = 0;  // The live bytes at that merge. A split lowers the live bytes without adding a run.
};

}  // namespace mneme::storage
