#include "core/storage/merge.h"

#include <algorithm>
#include <utility>

#include "core/storage/file_writer.h"
#include "core/store/probes.h"

namespace mneme::storage {

namespace {

// Runs below this share of a file's size count as equally large. Otherwise a replica with few writes would have many
// tiers of tiny runs.
constexpr uint64_t kTinyRunShare = 128;
// All runs are merged when the files hold more than this, in percent of the live data. Below 200, so that the halves of
// a split stop sharing files.
constexpr uint64_t kMaxStoredPercent = 180;
constexpr uint64_t kMaxStoredPercentIfShort = 110;
// A step with this many times Tuning::merge_runs inputs shows that merges fall behind.
constexpr size_t kBehindFactor = 3;

// Writes the cursor's entries into one file, until the file is full or the cursor ends. Jobs decompress, merge and
// compress; between them the fiber reads and writes.
class FileFilling {
 public:
  FileFilling(MergeCursor& cursor, bool drop_tombstones, const MergeOutput& output)
      : cursor_(cursor), drop_tombstones_(drop_tombstones), output_(output) {}

  // Returns null if no entry was left.
  Result<std::shared_ptr<SortedFile>> run() {
    for (Need need = Need::kPause; need != Need::kEnd;) {
      output_.pace.run([&] {
        need = fill();
        if (need == Need::kEnd && writer_) writer_->end();
      });
      if (has_dropped_) output_.store.reached(Probe::tombstone_dropped);
      has_dropped_ = false;
      if (need == Need::kFile) writer_ = TRY(FileWriter::create(output_.store, output_.group));
      if (need == Need::kRead) TRY(cursor_.load());
      if (need != Need::kEnd && writer_) TRY(writer_->write_chunk());
    }
    if (!writer_) return nullptr;
    return writer_->finish();
  }

 private:
  enum class Need : uint8_t { kPause, kFile, kRead, kEnd };

  Need fill() {
    for (;;) {
      if (is_taken_ && !cursor_.try_next()) return Need::kRead;
      is_taken_ = false;
      if (!cursor_.valid()) return Need::kEnd;
      const Entry& entry = cursor_.entry();
      const bool is_needless = drop_tombstones_ && entry.kind != EntryKind::kValue;
      const bool is_covered = !dropped_prefix_.empty() && entry.key.starts_with(dropped_prefix_);
      if (!is_needless && !is_covered && !(output_.is_foreign && output_.is_foreign(entry.key))) {
        if (!writer_) return Need::kFile;
        // A file ends only before an entry that stays, so never among the keys that a prefix tombstone drops.
        if (writer_->entry_bytes() >= output_.store.tuning().file_bytes) return Need::kEnd;
        writer_->add(entry);
      }
      if (!is_covered && entry.kind == EntryKind::kPrefixTombstone) dropped_prefix_ = entry.key;
      has_dropped_ |= is_needless;
      is_taken_ = true;
      if (!output_.pace.take(entry.key.size() + entry.value.size()) || (writer_ && writer_->has_chunk()))
        return Need::kPause;
    }
  }

  MergeCursor& cursor_;
  const bool drop_tombstones_;
  const MergeOutput& output_;
  std::unique_ptr<FileWriter> writer_;
  std::string dropped_prefix_;
  bool is_taken_ = false;  // The cursor's current entry is already written or dropped.
  bool has_dropped_ = false;
};

}  // namespace

Result<std::optional<Run>> flush(const Layers& layers, const MergeOutput& output) {
  MergeCursor cursor = Layers{.recent = layers.recent}.cursor();
  TRY(cursor.seek({}));
  Run run{.id = output.store.next_run_id()};
  while (cursor.valid())
    if (auto file = TRY(FileFilling(cursor, layers.files->runs.empty(), output).run()))
      run.files.push_back(std::move(file));
  if (run.files.empty()) return std::nullopt;
  TRY(output.store.sync_directory());
  return run;
}

Result<MergedStep> run_step(const MergeStep& step, const MergeOutput& output) {
  if (step.inputs.size() >= kBehindFactor * output.store.tuning().merge_runs) output.pace.hold_writes();
  std::vector<std::unique_ptr<Cursor>> cursors;
  cursors.reserve(step.inputs.size());
  for (const Run& run : step.inputs) cursors.push_back(cursor_of(run));
  MergeCursor cursor(std::move(cursors));
  TRY(cursor.seek({}));
  MergedStep merged{.file = TRY(FileFilling(cursor, step.is_oldest, output).run())};
  if (cursor.valid()) merged.rest = cursor.entry().key;
  if (merged.file) TRY(output.store.sync_directory());
  return merged;
}

std::shared_ptr<const Version> apply_step(const Version& version, const MergeStep& step, const MergedStep& merged) {
  auto next = std::make_shared<Version>(version);
  std::vector<Run>& runs = next->runs;
  const auto first = std::ranges::find(runs, step.inputs.front().id, &Run::id);
  if (first == runs.end()) return nullptr;
  const auto after = first + std::ssize(step.inputs);
  for (auto input = first; input != after; ++input) {
    const size_t consumed = merged.rest ? input->file_for(*merged.rest) : input->files.size();
    input->files.erase(input->files.begin(), input->files.begin() + static_cast<ptrdiff_t>(consumed));
    if (merged.rest) input->from = std::max(input->from, *merged.rest);
  }
  if (merged.file) {
    const bool has_output = after != runs.end() && after->id == step.output_id;
    (has_output ? after : runs.insert(after, {.id = step.output_id}))->files.push_back(merged.file);
  }
  std::erase_if(runs, [](const Run& run) { return run.files.empty(); });
  return next;
}

bool Compactor::is_merging(const Run& run) const {
  return std::ranges::any_of(merges_, [&](const Merge& merge) {
    return merge.output_id == run.id || std::ranges::count(merge.input_ids, run.id) > 0;
  });
}

uint64_t Compactor::debt_bytes(const Version& version) const {
  uint64_t bytes = 0;
  for (const Merge& merge : merges_)
    for (const Run& run : version.runs)
      if (std::ranges::count(merge.input_ids, run.id) > 0) bytes += run.entry_bytes();
  return bytes;
}

bool Compactor::is_one_step(std::span<const Run> inputs) const {
  uint64_t bytes = 0;
  for (const Run& run : inputs) bytes += run.entry_bytes();
  return bytes <= store_.tuning().file_bytes;
}

// Whether there is room for one file of each input, beside the file that is being written. Two inputs always have room.
bool Compactor::has_room(std::span<const Run> inputs) const {
  const uint64_t file_bytes = store_.tuning().file_bytes;
  uint64_t bytes = file_bytes;
  for (const Run& run : inputs) bytes += std::min(run.entry_bytes(), file_bytes);
  return !may_take_room || bytes <= kFilesOfRoom * file_bytes;
}

bool Compactor::may_begin(std::span<const Run> inputs) const {
  return !may_take_room || is_one_step(inputs) || (merges_.empty() && has_room(inputs) && may_take_room());
}

void Compactor::begin_merge(const Version& version, size_t first, size_t end) {
  Merge merge{.output_id = store_.next_run_id()};
  for (size_t run = first; run < end; ++run) merge.input_ids.push_back(version.runs[run].id);
  merges_.push_back(std::move(merge));
}

void Compactor::begin_merges(const Version& version, uint64_t live_bytes) {
  const std::vector<Run>& runs = version.runs;
  const uint64_t tiny = store_.tuning().file_bytes / kTinyRunShare;
  const size_t least_runs = std::max<size_t>(store_.tuning().merge_runs, 2);
  const size_t max_runs = std::max(std::min(store_.tuning().most_merged_runs, affordable_runs), least_runs);
  const bool is_whole = runs.size() == 1 && runs[0].id == whole_run_id_ && live_bytes >= whole_live_bytes_;
  const uint64_t percent = is_short_of_space ? kMaxStoredPercentIfShort : kMaxStoredPercent;
  drops_tombstones = drops_tombstones && !is_whole && !runs.empty();
  if (merges_.empty() && !is_whole && (drops_tombstones || version.entry_bytes() > live_bytes * percent / 100 + tiny)) {
    // One entry can spill hundreds of runs, so the newest are merged first until few are left.
    std::span<const Run> newest = std::span(runs).first(std::min(runs.size(), max_runs));
    while (!has_room(newest)) newest = newest.first(newest.size() - 1);
    if (may_begin(newest)) {
      begin_merge(version, 0, newest.size());
      if (newest.size() < runs.size()) return;
      store_.reached(Probe::all_runs_merged);
      if (drops_tombstones) store_.reached(Probe::tombstones_compacted);
      drops_tombstones = false;
      whole_run_id_ = merges_.back().output_id;
      whole_live_bytes_ = live_bytes;
      return;
    }
  }
  for (size_t first = 0; first < runs.size(); ++first) {
    size_t end = first;
    for (uint64_t largest = std::max(tiny, runs[first].entry_bytes());
         end < runs.size() && end - first < max_runs && !is_merging(runs[end]) &&
         runs[end].entry_bytes() <= 2 * largest;
         ++end)
      largest = std::max(largest, runs[end].entry_bytes());
    if (end - first >= least_runs && may_begin(std::span(runs).subspan(first, end - first)))
      begin_merge(version, first, end);
  }
}

std::optional<MergeStep> Compactor::plan(const Version& version, uint64_t live_bytes) {
  const std::vector<Run>& runs = version.runs;
  auto is_input = [](const Merge& merge, const Run& run) { return std::ranges::count(merge.input_ids, run.id) > 0; };
  std::erase_if(merges_, [&](const Merge& merge) {
    const auto is_own = [&](const Run& run) { return is_input(merge, run); };
    const auto first = std::ranges::find_if(runs, is_own);
    return first == runs.end() || !has_room({first, std::find_if_not(first, runs.end(), is_own)});
  });
  begin_merges(version, live_bytes);
  // The merge of the newest runs comes first: those are the smallest, and each of them slows lookups down.
  for (auto run = runs.begin(); run != runs.end(); ++run) {
    const auto merge = std::ranges::find_if(merges_, [&](const Merge& one) { return is_input(one, *run); });
    if (merge == merges_.end()) continue;
    MergeStep step{.output_id = merge->output_id};
    for (; run != runs.end() && is_input(*merge, *run); ++run) step.inputs.push_back(*run);
    if (may_take_room && !is_one_step(step.inputs) && !may_take_room()) break;
    if (run != runs.end() && run->id == step.output_id) ++run;
    step.is_oldest = run == runs.end();
    return step;
  }
  return std::nullopt;
}

}  // namespace mneme::storage
