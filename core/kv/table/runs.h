// The sorted runs of a table (core/storage), in memory and in files, and the changes that are in no run yet.
//
//   changes.note() -> seal(): a run in memory -> freeze(), flushed(): a run of files -> compacted()
//
// Spills. A flush in the middle of an entry has some of the records of that entry's version. So each record also names
// the spill that it precedes. The number wraps around, which can only make a clean record seem dirty.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "core/kv/stored/summary.h"
#include "core/kv/table/cache.h"
#include "core/kv/table/changes.h"
#include "core/storage/version.h"
#include "core/store/recount.h"

namespace mneme::kv {

// The state of a table between two units, on its way into files.
struct Frozen {
  storage::Layers layers;
  uint64_t lineage = 0;
  uint64_t version = 0;
  bool is_spill = false;  // the entry of that version has not ended
};

class Runs {
 public:
  explicit Runs(Cache& cache)
      : changes(4 * cache.tuning().unsealed_bytes), cache_(&cache), lineage_(cache.new_lineage()) {}

  Changes changes;

  // Unique in the node, so a table's lineage changes when Store::clear() gives it new Runs.
  uint64_t lineage() const { return lineage_; }
  const storage::Layers& layers() const { return layers_; }
  storage::Layers layers_with_changes(bool with_pages = true) const;  // copies the changes
  // The state that the files hold, or null. No manifest may have the summary of a spill.
  const std::shared_ptr<const Summary>& summary() const { return summary_; }
  size_t unflushed_bytes() const { return run_bytes_ + changes.bytes(); }

  bool is_dirty(const Record& record) const;  // True if the files may lack the record.
  // True if the files have all writes of that version.
  bool has_flushed(uint64_t version) const { return version <= flushed_version_; }
  uint8_t spill() const { return spill_; }  // The current value for Record::spill.

  // Puts the changes into runs. Only between two units, because sealed changes cannot be undone.
  void seal();
  size_t seal_part();  // Makes one run, and returns its bytes, or 0 if there are no changes.
  // Seals, and keeps the runs in memory as they are until flushed().
  Frozen freeze(uint64_t version, bool is_spill);
  // See TableContents::flushed(). Changes nothing if `frozen` has another lineage.
  std::shared_ptr<const storage::Version> flushed(const Frozen& frozen, std::optional<storage::Run> run,
                                                  std::shared_ptr<const Summary> summary);
  // `files` have the same keys as the present ones.
  void compacted(std::shared_ptr<const storage::Version> files) { layers_.files = std::move(files); }

  // Gives new Runs the files of a checkpoint.
  void restore(std::shared_ptr<const Summary> summary, std::shared_ptr<const storage::Version> files);
  // Seals, and gives the same runs to a new split child.
  void share_with(Runs& child);

 private:
  friend Recount;

  Cache* cache_;
  uint64_t lineage_;
  storage::Layers layers_;
  std::shared_ptr<const Summary> summary_;
  size_t run_bytes_ = 0;          // The size of layers_.recent.
  size_t frozen_runs_ = 0;        // The number of runs in layers_.recent that are being flushed.
  uint64_t flushed_version_ = 0;  // Records with a higher version are dirty, except as the next comment says.
  uint64_t spilled_version_ = 0;  // A record of this version is dirty only if it has the current spill_.
  uint8_t spill_ = 1;
};

}  // namespace mneme::kv
